//! `Profile`: settings that the command line and the clients of a user share.
//!
//! A setting is read from the profile in use, and otherwise from the top of the file, which applies to all profiles.

use std::path::{Path, PathBuf};

use holdfast_proto::{blanks, json};
use toml::{Table, Value};

use crate::error::ClientError;

/// The name of the profile that has only the settings at the top of the file.
const DEFAULT: &str = "default";

/// A named group of settings in the file that `holdfast config` writes.
///
/// The file is `holdfast/config.toml` in `$XDG_CONFIG_HOME`, or in `~/.config` if that is not set.
///
/// ```toml
/// profile = "production"            # the profile in use, unless HOLDFAST_PROFILE names another one
/// endpoints = ["127.0.0.1:7100"]    # applies to all profiles that have no endpoints of their own
///
/// [profiles.production]
/// endpoints = ["10.0.0.1:7100", "10.0.0.2:7100"]
/// ```
///
/// ```no_run
/// # use holdfast::{ClientError, Profile};
/// # fn demo() -> Result<(), ClientError> {
/// let production = Profile::load(Some("production"))?;
/// if let Some(endpoints) = production.get("endpoints")? {
///     println!("{}", endpoints.value); // 10.0.0.1:7100,10.0.0.2:7100
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Profile {
    path: PathBuf,
    name: String,
    file: Table,
}

/// The value of one setting in a [`Profile`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Setting {
    /// The value as text. The items of a list are separated by commas.
    pub value: String,
    /// Whether the value is from the profile itself, and not from the top of the file.
    pub is_own: bool,
}

impl Profile {
    /// The path of the file, whether it exists or not. `None` if neither `XDG_CONFIG_HOME` nor `HOME` is set.
    pub fn path() -> Option<PathBuf> {
        let folder = |name: &str| std::env::var_os(name).filter(|path| !path.is_empty());
        let home = || Some(PathBuf::from(folder("HOME")?).join(".config"));
        let config = folder("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home)?;
        Some(config.join("holdfast").join("config.toml"))
    }

    /// Loads the profile with this name, or the one that the file has in use. An empty name counts as none, and a
    /// missing file as an empty one.
    ///
    /// # Errors
    /// Returns `Refused` if the file cannot be read, or if it has no profile with this name.
    pub fn load(name: Option<&str>) -> Result<Self, ClientError> {
        let Some(path) = Self::path() else {
            return Self::parse("", PathBuf::new(), name);
        };
        match json::read_text(&path) {
            Ok(text) => Self::parse(&text, path, name),
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => {
                Self::parse("", path, name)
            }
            // After `su` or `runuser`, HOME may still be that of the other user.
            Err(cause) if cause.kind() == std::io::ErrorKind::PermissionDenied => {
                let remedy = "if the file belongs to another user, set HOME to your own folder";
                Err(refused(&path, &format!("{cause}; {remedy}")))
            }
            Err(cause) => Err(refused(&path, &cause.to_string())),
        }
    }

    pub(crate) fn parse(
        text: &str,
        path: PathBuf,
        name: Option<&str>,
    ) -> Result<Self, ClientError> {
        let file: Table = toml::from_str(text)
            .map_err(|cause| refused(&path, &blanks::explain(text, cause.span(), &cause)))?;
        let in_use = file.get("profile").and_then(Value::as_str);
        let name = name.filter(|name| !name.is_empty()).or(in_use);
        let name = name.unwrap_or(DEFAULT).to_owned();
        let profile = Self { path, name, file };
        if profile.name != DEFAULT && profile.own().is_none() {
            let known: Vec<&str> = profile.names().collect();
            let message = format!(
                "there is no profile {}, only {}",
                profile.name,
                known.join(", ")
            );
            return Err(refused(&profile.path, &message));
        }
        Ok(profile)
    }

    /// The name of the profile.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The names of all profiles in the file.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let named = self.profiles().into_iter().flat_map(Table::keys);
        let others = named.map(String::as_str).filter(|name| *name != DEFAULT);
        std::iter::once(DEFAULT).chain(others)
    }

    /// The names of all settings of this profile, including those from the top of the file.
    pub fn settings(&self) -> impl Iterator<Item = &str> {
        let is_setting = |name: &&String| !["profile", "profiles"].contains(&name.as_str());
        let own = self.own().into_iter().flat_map(Table::keys);
        let shared = self.file.keys().filter(is_setting);
        own.chain(shared).map(String::as_str)
    }

    /// The value of a setting. `None` if the file does not have it.
    ///
    /// # Errors
    /// Returns `Refused` if the value is neither a text nor a list of texts.
    pub fn get(&self, setting: &str) -> Result<Option<Setting>, ClientError> {
        let own = self.own().and_then(|own| own.get(setting));
        let Some(value) = own.or_else(|| self.file.get(setting)) else {
            return Ok(None);
        };
        let texts: Option<Vec<&str>> = match value {
            Value::Array(items) => items.iter().map(Value::as_str).collect(),
            other => other.as_str().map(|text| vec![text]),
        };
        let wrong_type = || {
            refused(
                &self.path,
                &format!("{setting} is neither a text nor a list of texts"),
            )
        };
        Ok(Some(Setting {
            value: texts.ok_or_else(wrong_type)?.join(","),
            is_own: own.is_some(),
        }))
    }

    fn profiles(&self) -> Option<&Table> {
        self.file.get("profiles")?.as_table()
    }

    fn own(&self) -> Option<&Table> {
        self.profiles()?.get(&self.name)?.as_table()
    }
}

fn refused(path: &Path, why: &str) -> ClientError {
    ClientError::Refused {
        code: "HF3002".to_owned(),
        message: format!("{}: {why}", path.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "profile = 'near'\nendpoints = ['n1:7100']\ntime = 'iso'\n\
        [profiles.near]\ntime = 'local'\n[profiles.far]\nendpoints = ['f1:7100', 'f2:7100']";

    fn profile(name: Option<&str>) -> Result<Profile, ClientError> {
        Profile::parse(FILE, "/home/someone/config.toml".into(), name)
    }

    #[test]
    fn a_profile_has_its_own_settings_and_those_at_the_top_of_the_file() {
        let value_of = |name: Option<&str>, setting: &str| {
            let found = profile(name).unwrap().get(setting).unwrap();
            found.map(|setting| (setting.value, setting.is_own))
        };
        assert_eq!(value_of(None, "time"), Some(("local".into(), true)));
        assert_eq!(value_of(Some(""), "time"), value_of(None, "time"));
        assert_eq!(value_of(None, "endpoints"), Some(("n1:7100".into(), false)));
        assert_eq!(
            value_of(Some("far"), "endpoints"),
            Some(("f1:7100,f2:7100".into(), true))
        );
        assert_eq!(
            value_of(Some("default"), "time"),
            Some(("iso".into(), false))
        );
        assert_eq!(value_of(None, "color"), None);
    }

    #[test]
    fn an_unknown_profile_is_refused_with_the_names_of_the_known_ones() {
        let refused = profile(Some("fra")).unwrap_err().to_string();
        assert!(
            refused.contains("config.toml: there is no profile fra, only default, far, near"),
            "{refused}"
        );
    }

    #[test]
    fn a_file_that_cannot_be_read_is_refused_with_its_path() {
        let refused = |text: &str| {
            let profile = Profile::parse(text, "/x/config.toml".into(), None);
            profile
                .and_then(|profile| profile.get("endpoints"))
                .unwrap_err()
                .to_string()
        };
        assert!(refused("endpoints = 7").contains("/x/config.toml: endpoints is neither"));
        assert!(refused("endpoints =").contains("/x/config.toml"));
    }
}
