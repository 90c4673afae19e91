//! Keeps a statically linked program from loading libraries of the machine when it looks up a name.
//!
//! glibc loads each module that `/etc/nsswitch.conf` names, such as `myhostname` or `mdns4_minimal`. The module brings
//! the glibc of the machine with it, and a static program crashes if that is another version than its own.

/// Lets a static program with glibc use only `/etc/hosts`, DNS and `/etc/passwd`, which need no module. Other programs
/// stay as they are. Call it before the first thread starts.
pub fn restrict_if_static() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    #[expect(unsafe_code, reason = "no crate wraps this function of glibc")]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        for (database, services) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
            // SAFETY: both arguments are C strings that live as long as the program.
            let status = unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
            assert_eq!(status, 0, "glibc knows the database {database:?}");
        }
    }
}
