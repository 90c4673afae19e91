//! The name that is stored with an answer or with a step outcome set by a person.

use std::env;

#[derive(clap::Args)]
pub struct Actor {
    /// Your name; if omitted, $USER, $LOGNAME or the host name
    #[arg(long)]
    by: Option<String>,
}

impl Actor {
    pub fn name(self) -> String {
        let host = || {
            Some(
                rustix::system::uname()
                    .nodename()
                    .to_string_lossy()
                    .into_owned(),
            )
        };
        first_name(self.by, |name| env::var(name).ok(), host)
    }
}

/// The host name is for containers and cron jobs, where no user is logged in and `USER` is not set.
fn first_name(
    by: Option<String>,
    variable: impl Fn(&str) -> Option<String>,
    host: impl FnOnce() -> Option<String>,
) -> String {
    let is_filled = |name: &String| !name.trim().is_empty();
    let name = by.filter(is_filled);
    let name = name.or_else(|| variable("USER").filter(is_filled));
    let name = name.or_else(|| variable("LOGNAME").filter(is_filled));
    let name = name.or_else(host).unwrap_or_default();
    name.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_comes_from_the_flag_the_user_or_the_host() {
        let name = |by: Option<&str>, set: &[(&str, &str)]| {
            let variable = |name: &str| {
                let found = set.iter().find(|(variable, _)| *variable == name);
                found.map(|(_, value)| (*value).to_owned())
            };
            let host = || Some("desk-7\n".to_owned());
            first_name(by.map(str::to_owned), variable, host)
        };
        let both = [("USER", "ada"), ("LOGNAME", "eve")];
        assert_eq!(name(Some("mia"), &both), "mia");
        assert_eq!(name(Some(""), &both), "ada");
        assert_eq!(name(None, &[("USER", ""), ("LOGNAME", "eve")]), "eve");
        assert_eq!(name(None, &[]), "desk-7");
    }
}
