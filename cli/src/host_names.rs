//! Lets the static server resolve names that only a module of `/etc/nsswitch.conf` knows, such as those of mDNS.
//!
//! A static program cannot load such a module (`holdfast_proto::name_lookup`), but the program `getent` of the machine
//! can. `build.rs` tells the linker of a static program to send the lookups of all libraries here.

#![expect(unsafe_code, reason = "glibc has no hook for lookups")]

use std::{
    ffi::{CStr, CString, OsStr, c_char, c_int, c_void},
    fs,
    net::IpAddr,
    os::unix::ffi::OsStrExt,
    process::Command,
};

unsafe extern "C" {
    #[cfg_attr(target_feature = "crt-static", link_name = "__real_getaddrinfo")]
    fn getaddrinfo(
        name: *const c_char,
        service: *const c_char,
        hints: *const c_void,
        result: *mut *mut c_void,
    ) -> c_int;
}

/// # Safety
///
/// The arguments have to be valid for `getaddrinfo`.
#[unsafe(export_name = "__wrap_getaddrinfo")]
unsafe extern "C" fn resolve(
    name: *const c_char,
    service: *const c_char,
    hints: *const c_void,
    result: *mut *mut c_void,
) -> c_int {
    // SAFETY: the caller guarantees it for its own arguments, and the only other name is a `CString`.
    let look_up = |name| unsafe { getaddrinfo(name, service, hints, result) };
    let status = look_up(name);
    if status == 0 || name.is_null() {
        return status;
    }
    // SAFETY: a name that is not null is a C string.
    let address = ask_modules(unsafe { CStr::from_ptr(name) });
    address.map_or(status, |address| look_up(address.as_ptr()))
}

fn ask_modules(name: &CStr) -> Option<CString> {
    if !has_modules(&fs::read_to_string("/etc/nsswitch.conf").ok()?) {
        return None;
    }
    CString::new(ask_getent(name)?.to_string()).ok()
}

/// Without modules, `getent` would only repeat the lookup that has failed.
fn has_modules(settings: &str) -> bool {
    settings
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("hosts:")?.split('#').next())
        .flat_map(str::split_whitespace)
        .any(|source| !["files", "dns"].contains(&source))
}

/// Returns the address that the machine prefers.
fn ask_getent(name: &CStr) -> Option<IpAddr> {
    let mut getent = Command::new("getent");
    getent
        .args(["ahosts", "--"])
        .arg(OsStr::from_bytes(name.to_bytes()));
    let answer = String::from_utf8(getent.output().ok()?.stdout).ok()?;
    answer.split_whitespace().find_map(|word| word.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_sources_of_hosts_than_files_and_dns_are_modules() {
        assert!(has_modules(
            "hosts: files mdns4_minimal [NOTFOUND=return] dns"
        ));
        assert!(!has_modules("passwd: sss\nhosts:\tfiles dns # no mdns\n"));
    }

    #[test]
    fn the_answer_of_getent_is_understood() {
        assert!(ask_getent(c"localhost").unwrap().is_loopback());
    }
}
