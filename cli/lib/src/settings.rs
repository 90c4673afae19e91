//! Settings of the command line with their sources, in order of precedence: flag, `HOLDFAST_*`, profile, default.

use std::{
    ffi::OsString,
    fmt,
    path::{Path, PathBuf},
};

use clap::{ArgMatches, ValueEnum, parser::ValueSource};
use holdfast::{Client, Profile};
use holdfast_proto::{
    address::{check_port, split_list},
    api_key::{ApiKey, InvalidKey, shown_path},
    folder, json, path,
};

use crate::{
    output::{Failure, Format},
    terminal::Color,
    time::TimeFormat,
};

/// The settings that a profile may have.
pub const NAMES: [&str; 6] = ["endpoints", "ca", "certificate", "output", "time", "color"];

/// Options of every command.
#[derive(clap::Args, Clone)]
pub struct Flags {
    /// Addresses of nodes, comma-separated, of which one is enough; or a folder, as in file:./shop-data
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_ENDPOINTS",
        hide_env_values = true,
        hide_short_help = true,
        value_delimiter = ','
    )]
    pub endpoints: Vec<String>,
    /// CA certificate of the cluster (PEM); connections are then encrypted
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_CA",
        hide_env_values = true,
        hide_short_help = true,
        value_name = "FILE",
        value_hint = clap::ValueHint::FilePath
    )]
    pub ca: Option<OsString>,
    /// Client certificate (PEM), for nodes that ask for one; its key is in the same file, or in the one with the ending .key
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_CERTIFICATE",
        hide_env_values = true,
        hide_short_help = true,
        value_name = "FILE",
        value_hint = clap::ValueHint::FilePath
    )]
    pub certificate: Option<OsString>,
    /// API key; other users of the machine may see what is typed here
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_KEY",
        hide_env_values = true,
        hide_short_help = true
    )]
    pub key: Option<String>,
    /// File with the API key
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_KEY_FILE",
        hide_env_values = true,
        hide_short_help = true,
        value_name = "FILE",
        value_hint = clap::ValueHint::FilePath
    )]
    pub key_file: Option<OsString>,
    /// Use this profile instead of the active one
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_PROFILE",
        hide_env_values = true,
        hide_short_help = true
    )]
    pub profile: Option<String>,
    /// Output format [default: table]
    #[arg(
        short,
        long,
        global = true,
        env = "HOLDFAST_OUTPUT",
        hide_env_values = true,
        value_enum,
        ignore_case = true,
        hide_short_help = true
    )]
    pub output: Option<Format>,
    /// Format of times in tables [default: relative]
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_TIME",
        hide_env_values = true,
        value_enum,
        ignore_case = true,
        hide_short_help = true
    )]
    pub time: Option<TimeFormat>,
    /// When to use colours [default: auto]
    #[arg(
        long,
        global = true,
        env = "HOLDFAST_COLOR",
        hide_env_values = true,
        value_enum,
        ignore_case = true,
        hide_short_help = true
    )]
    pub color: Option<Color>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// `--name`
    Flag(&'static str),
    /// `HOLDFAST_NAME`
    Environment(&'static str),
    /// The profile of this name.
    Profile(String),
    /// The top level of the profile file.
    File,
    Default,
}

impl fmt::Display for Source {
    /// These texts are part of the JSON output of `config explain`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(name) => write!(f, "flag --{}", name.replace('_', "-")),
            Self::Environment(name) => write!(f, "environment HOLDFAST_{}", name.to_uppercase()),
            Self::Profile(name) => write!(f, "profile {name}"),
            Self::File => f.write_str("the top of the profile file"),
            Self::Default => f.write_str("default"),
        }
    }
}

#[derive(Debug, Clone)]
pub struct Setting<T> {
    pub value: T,
    pub source: Source,
}

/// Where the API key is. It is read only by commands that send it.
#[derive(Clone)]
pub enum Key {
    Text(String),
    File(PathBuf),
}

impl fmt::Display for Key {
    /// Shows a file, but never a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(_) => f.write_str("hf_…"),
            Self::File(path) => f.write_str(shown_path(&path.to_string_lossy())),
        }
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({self})")
    }
}

#[derive(Debug, Clone)]
pub struct Settings {
    pub endpoints: Setting<Vec<String>>,
    pub ca: Setting<Option<PathBuf>>,
    pub certificate: Setting<Option<PathBuf>>,
    pub profile: Setting<String>,
    pub output: Setting<Format>,
    pub time: Setting<TimeFormat>,
    pub color: Setting<Color>,
    pub key: Option<Setting<Key>>,
}

impl Settings {
    pub fn load(flags: &Flags, matches: &ArgMatches) -> Result<Self, Failure> {
        // The error may have several lines that point into the file, so it is not shortened to one.
        let profile = Profile::load(flags.profile.as_deref()).map_err(Failure::usage)?;
        if let Some(name) = profile.settings().find(|name| !NAMES.contains(name)) {
            let Failure { exit, message } = unknown(name);
            let path = Profile::path().unwrap_or_default();
            return Err(Failure::new(exit, format!("{}: {message}", path.display())));
        }
        let sources = Sources { matches, profile };
        let endpoints = flags.endpoints.iter();
        let endpoints = endpoints.flat_map(|endpoint| split_list(endpoint));
        let endpoints: Vec<String> = endpoints.map(str::to_owned).collect();
        let endpoints = Some(endpoints).filter(|endpoints| !endpoints.is_empty());
        let local = vec![Client::LOCAL.to_owned()];
        let profile = sources.profile.name().to_owned();
        let active = if profile == "default" {
            Source::Default
        } else {
            Source::File
        };
        let endpoints = sources.resolve("endpoints", endpoints, local, parse_endpoints)?;
        let has_own_endpoints = matches!(endpoints.source, Source::Profile(_) | Source::File);
        let file = |name, typed: Option<&OsString>| {
            let typed = typed.filter(|path| !path.is_empty());
            let typed = typed.map(|typed| path::parse(typed).map(Some)).transpose();
            let typed = typed.map_err(|why| Failure::usage(format!("{name}: {why}")))?;
            let found = sources.resolve(name, typed, None, parse_path)?;
            // The certificates of a profile belong to its own addresses.
            let is_typed = matches!(found.source, Source::Flag(_) | Source::Environment(_));
            Ok::<_, Failure>(if is_typed || has_own_endpoints {
                found
            } else {
                Setting {
                    value: None,
                    source: Source::Default,
                }
            })
        };
        Ok(Self {
            ca: file("ca", flags.ca.as_ref())?,
            certificate: file("certificate", flags.certificate.as_ref())?,
            endpoints,
            output: sources.resolve("output", flags.output, Format::Table, parse_choice)?,
            time: sources.resolve("time", flags.time, TimeFormat::Relative, parse_choice)?,
            color: sources.resolve("color", flags.color, Color::Auto, parse_choice)?,
            profile: Setting {
                source: sources.typed("profile").unwrap_or(active),
                value: profile,
            },
            key: sources.key(flags),
        })
    }

    pub fn globals(self) -> Globals {
        let endpoints = if self.endpoints.source == Source::Default {
            Vec::new()
        } else {
            self.endpoints.value
        };
        Globals {
            endpoints,
            ca: self.ca.value,
            certificate: self.certificate.value,
            output: self.output.value,
            key: self.key,
        }
    }
}

/// The settings that commands use.
#[derive(Debug, Clone)]
pub struct Globals {
    /// Addresses of nodes; empty if none were set.
    pub endpoints: Vec<String>,
    pub ca: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub output: Format,
    pub key: Option<Setting<Key>>,
}

impl Globals {
    /// The API key to send. The errors do not show it.
    pub fn api_key(&self) -> Result<Option<ApiKey>, Failure> {
        let Some(Setting { value, source }) = &self.key else {
            return Ok(None);
        };
        let invalid =
            |problem: &dyn fmt::Display| Failure::usage(format!("{source} ({value}): {problem}"));
        let key: Result<ApiKey, InvalidKey> = match value {
            Key::Text(key) => key.parse(),
            Key::File(path) => {
                let text = json::read_text(path::parse(path).map_err(|why| invalid(&why))?);
                text.map_err(|cause| invalid(&cause))?.parse()
            }
        };
        key.map(Some).map_err(|problem| invalid(&problem))
    }
}

struct Sources<'a> {
    matches: &'a ArgMatches,
    profile: Profile,
}

impl Sources<'_> {
    /// Whether a value came from a flag or from the environment.
    fn typed(&self, name: &'static str) -> Option<Source> {
        match self.matches.value_source(name)? {
            ValueSource::CommandLine => Some(Source::Flag(name)),
            ValueSource::EnvVariable => Some(Source::Environment(name)),
            _ => None,
        }
    }

    /// A flag is preferred to the environment, and a key to a file.
    fn key(&self, flags: &Flags) -> Option<Setting<Key>> {
        let text = flags.key.iter().filter(|key| !key.trim().is_empty());
        let file = flags.key_file.iter();
        let file = file.filter(|path| !path.is_empty());
        let text = text.map(|key| ("key", Key::Text(key.clone())));
        let found = text.chain(file.map(|path| ("key_file", Key::File(PathBuf::from(path)))));
        let found = found.filter_map(|(name, value)| {
            let source = self.typed(name)?;
            Some(Setting { value, source })
        });
        // Returns the first one of those that are equal.
        found.min_by_key(|key| matches!(key.source, Source::Environment(_)))
    }

    fn resolve<T>(
        &self,
        name: &'static str,
        typed: Option<T>,
        default: T,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Setting<T>, Failure> {
        if let (Some(value), Some(source)) = (typed, self.typed(name)) {
            return Ok(Setting { value, source });
        }
        let Some(found) = self.profile.get(name)? else {
            return Ok(Setting {
                value: default,
                source: Source::Default,
            });
        };
        let source = if found.is_own {
            Source::Profile(self.profile.name().to_owned())
        } else {
            Source::File
        };
        let invalid = |error| Failure::usage(format!("{name} in {source}: {error}"));
        let value = parse(&found.value).map_err(invalid)?;
        Ok(Setting { value, source })
    }
}

fn unknown(name: &str) -> Failure {
    let known = NAMES.join(", ");
    Failure::usage(format!("unknown setting {name:?}; expected one of {known}"))
}

/// Checks a value before it is written to a profile.
pub fn check(name: &str, value: &str) -> Result<(), Failure> {
    let checked = match name {
        "endpoints" => parse_endpoints(value).and_then(|endpoints| {
            let checked = endpoints
                .iter()
                .try_for_each(|endpoint| check_port(endpoint));
            checked.map_err(|error| error.to_string())
        }),
        "ca" | "certificate" => parse_path(value).map(drop),
        "output" => parse_choice::<Format>(value).map(drop),
        "time" => parse_choice::<TimeFormat>(value).map(drop),
        "color" => parse_choice::<Color>(value).map(drop),
        _ => return Err(unknown(name)),
    };
    checked.map_err(|error| Failure::usage(format!("{name}: {error}")))
}

fn parse_endpoints(text: &str) -> Result<Vec<String>, String> {
    let endpoints: Vec<String> = split_list(text).map(str::to_owned).collect();
    if let Some(path) = folder::in_endpoints(&endpoints)? {
        return verify_absolute(&path, text).map(|()| endpoints);
    }
    let has_space = |endpoint: &&String| endpoint.contains(char::is_whitespace);
    let invalid = match endpoints.iter().find(has_space) {
        None if !endpoints.is_empty() => return Ok(endpoints),
        None => text,
        Some(invalid) => invalid.as_str(),
    };
    Err(format!(
        "invalid address {invalid:?}; expected e.g. 10.0.0.1:7100"
    ))
}

fn parse_path(text: &str) -> Result<Option<PathBuf>, String> {
    let path = path::parse(text)?;
    verify_absolute(&path, text).map(|()| Some(path))
}

/// The command line can be called in any folder, so a profile needs whole paths.
fn verify_absolute(path: &Path, typed: &str) -> Result<(), String> {
    if path.is_absolute() {
        Ok(())
    } else {
        Err(format!("{typed:?} is not an absolute path"))
    }
}

fn parse_choice<T: ValueEnum>(text: &str) -> Result<T, String> {
    T::from_str(text, true).map_err(|_| {
        let choices: Vec<String> = T::value_variants().iter().map(word).collect();
        format!(
            "invalid value {text:?}; expected one of {}",
            choices.join(", ")
        )
    })
}

/// A choice as it is typed.
pub fn word<T: ValueEnum>(value: &T) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}
