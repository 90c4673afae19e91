//! Finds the addresses of the cluster and its certificates: in the environment, in a profile, or on this machine.

use std::path::{Path, PathBuf};

use holdfast_proto::{
    address::{self, AddressError},
    codes, folder,
};

use crate::{error::ClientError, profile::Profile};

/// The address on which `holdfast dev` listens.
pub(crate) const LOCAL: &str = "127.0.0.1:7100";

/// Where a program finds the nodes of a cluster, and the files with which it connects to them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Configured {
    pub(crate) endpoints: Vec<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) certificate: Option<PathBuf>,
}

pub(crate) fn from_env() -> Result<Configured, ClientError> {
    let variable = |name: &str| std::env::var(name).ok();
    let mut configured = choose(variable("HOLDFAST_ENDPOINTS").as_deref(), || {
        Profile::load(variable("HOLDFAST_PROFILE").as_deref())
    })?;
    let file = |name: &str| {
        let path = std::env::var_os(name).filter(|path| !path.is_empty());
        path.map(|path| parse_path(name, path)).transpose()
    };
    configured.ca = file("HOLDFAST_CA")?.or(configured.ca);
    configured.certificate = file("HOLDFAST_CERTIFICATE")?.or(configured.certificate);
    Ok(configured)
}

/// Prefers the variable, unless it is empty. The profile is loaded only if it is needed, so that a broken file does no
/// harm otherwise. Its certificates belong to its own addresses.
fn choose(
    variable: Option<&str>,
    profile: impl FnOnce() -> Result<Profile, ClientError>,
) -> Result<Configured, ClientError> {
    let from_variable = variable.map_or_default(split);
    if !from_variable.is_empty() {
        return Ok(Configured {
            endpoints: from_variable,
            ..Configured::default()
        });
    }
    let profile = profile()?;
    let endpoints = profile.get("endpoints")?;
    let endpoints = endpoints.map(|setting| split(&setting.value));
    let endpoints = endpoints.filter(|endpoints| !endpoints.is_empty());
    let file = |name: &str| -> Result<Option<PathBuf>, ClientError> {
        let path = profile.get(name)?.map(|setting| setting.value);
        let path = path.filter(|path| !path.is_empty());
        path.map(|path| parse_path(name, path)).transpose()
    };
    Ok(Configured {
        endpoints: endpoints.unwrap_or_else(|| vec![LOCAL.to_owned()]),
        ca: file("ca")?,
        certificate: file("certificate")?,
    })
}

/// `source` is the variable or the setting that has the path.
pub(crate) fn parse_path(source: &str, typed: impl AsRef<Path>) -> Result<PathBuf, ClientError> {
    holdfast_proto::path::parse(typed).map_err(|why| ClientError::Refused {
        code: codes::INVALID_INPUT.id.to_owned(),
        message: format!("{source}: {why}"),
    })
}

/// The endpoints in one string of a program. The path of a folder may have commas, and an empty string is refused later.
pub(crate) fn in_item(item: &str) -> Vec<String> {
    let addresses = split(item);
    if addresses.is_empty() || folder::is_endpoint(item) {
        return vec![item.to_owned()];
    }
    addresses
}

fn split(endpoints: &str) -> Vec<String> {
    address::split_list(endpoints).map(str::to_owned).collect()
}

pub(crate) fn malformed(error: AddressError) -> ClientError {
    ClientError::Refused {
        code: codes::INVALID_INPUT.id.to_owned(),
        message: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(variable: Option<&str>, file: &str) -> Result<Vec<String>, ClientError> {
        let profile = || Profile::parse(file, "/x/config.toml".into(), None);
        choose(variable, profile).map(|configured| configured.endpoints)
    }

    #[test]
    fn the_certificates_of_a_profile_are_used_with_its_own_addresses_only() {
        let file = "endpoints = ['n1:7100']\nca = '/x/ca.pem'";
        let ca = |variable: Option<&str>| {
            let profile = || Profile::parse(file, "/x/config.toml".into(), None);
            choose(variable, profile).unwrap().ca
        };
        assert_eq!(ca(None), Some("/x/ca.pem".into()));
        assert_eq!(ca(Some("127.0.0.1:7100")), None);
    }

    #[test]
    fn the_variable_comes_before_the_profile_and_the_profile_before_this_machine() {
        let file = "endpoints = ['n1:7100']";
        assert_eq!(chosen(Some("a:1, b:2,"), file).unwrap(), ["a:1", "b:2"]);
        assert_eq!(chosen(Some("a:1"), "not toml").unwrap(), ["a:1"]);
        assert_eq!(chosen(None, file).unwrap(), ["n1:7100"]);
        assert_eq!(chosen(None, "color = true").unwrap(), [LOCAL]);
        assert_eq!(chosen(None, "").unwrap(), [LOCAL]);
        assert!(chosen(None, "endpoints = 7").is_err());
    }

    #[test]
    fn an_empty_variable_counts_as_not_set() {
        for empty in ["", " ", ","] {
            assert_eq!(chosen(Some(empty), "").unwrap(), [LOCAL]);
            let file = "endpoints = ['n1:7100']";
            assert_eq!(chosen(Some(empty), file).unwrap(), ["n1:7100"]);
        }
    }
}
