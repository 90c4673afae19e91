//! `holdfast config`: shows settings with their sources, and edits the profile file, which the SDK also reads.
//!
//! An edit changes one value and keeps the rest of the file, comments included.

use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use holdfast::Profile;
use holdfast_proto::{address::split_list, blanks};
use serde::Serialize;
use toml_edit::{Array, DocumentMut, Item, Table, TomlError, Value, value};

use super::write_atomically;
use crate::{
    output::{self, Failure, shell_operand, shell_word},
    settings::{self, Flags, Setting, Settings},
};

#[derive(clap::Subcommand)]
pub enum Config {
    /// Show each setting with its source
    #[command(
        after_help = "Examples:\n  holdfast config explain\n  holdfast config explain --profile production -o json"
    )]
    Explain,
    /// Change a setting of the active profile
    #[command(
        after_help = "Examples:\n  holdfast config set endpoints 10.0.0.1:7100,10.0.0.2:7100 --profile production\n  holdfast config set time iso"
    )]
    Set {
        /// endpoints, ca, certificate, output, time or color
        setting: String,
        /// New value; '' removes the setting
        value: String,
    },
    /// Switch to another profile
    #[command(
        after_help = "Examples:\n  holdfast config use production\n  holdfast config use default"
    )]
    Use {
        /// Name of the profile; `default` has the settings at the top of the file
        #[arg(value_name = "PROFILE", value_parser = NonEmptyStringValueParser::new())]
        name: String,
    },
}

#[derive(Serialize)]
struct Row {
    setting: &'static str,
    value: String,
    source: String,
}

impl Row {
    fn new<T>(setting: &'static str, from: &Setting<T>, to_text: impl Fn(&T) -> String) -> Self {
        Self {
            setting,
            value: to_text(&from.value),
            source: from.source.to_string(),
        }
    }
}

impl Config {
    /// Settings are loaded for `explain` only, so that an invalid profile file can be corrected.
    pub fn call(
        self,
        flags: &Flags,
        settings: impl FnOnce() -> Result<Settings, Failure>,
    ) -> Result<(), Failure> {
        match self {
            Self::Explain => {
                explain(&settings()?);
                Ok(())
            }
            Self::Set { setting, value } => {
                let removes = value.is_empty() && settings::NAMES.contains(&setting.as_str());
                if !removes {
                    settings::check(&setting, &value)?;
                }
                let profile = flags.profile.as_deref();
                set(profile.filter(|name| !name.is_empty()), &setting, &value)
            }
            Self::Use { name } => switch_to(&name),
        }
    }
}

fn text_of(path: Option<&Path>) -> String {
    path.map_or_else(String::new, |path| path.display().to_string())
}

fn explain(settings: &Settings) {
    let mut rows = vec![
        Row::new("profile", &settings.profile, String::clone),
        Row::new("endpoints", &settings.endpoints, |all| all.join(",")),
        Row::new("ca", &settings.ca, |path| text_of(path.as_deref())),
        Row::new("certificate", &settings.certificate, |path| {
            text_of(path.as_deref())
        }),
        Row::new("output", &settings.output, settings::word),
        Row::new("time", &settings.time, settings::word),
        Row::new("color", &settings.color, settings::word),
    ];
    let key = settings.key.iter();
    rows.extend(key.map(|key| Row::new("key", key, settings::Key::to_string)));
    if let Some(path) = Profile::path() {
        output::eprint(format!("Profile file: {}", path.display()));
    }
    let header = ["SETTING", "VALUE", "SOURCE"];
    output::print_rows(settings.output.value, &header, &rows, |row| {
        vec![
            row.setting.to_owned(),
            row.value.clone(),
            row.source.clone(),
        ]
    });
}

fn set(profile: Option<&str>, setting: &str, new: &str) -> Result<(), Failure> {
    let mut file = ProfileFile::read()?;
    let name = profile.unwrap_or_else(|| file.active()).to_owned();
    let table = file.table(&name)?;
    let old = table.get(setting).map_or_default(as_typed);
    match table.get_mut(setting).and_then(Item::as_value_mut) {
        _ if new.is_empty() => drop(table.remove(setting)),
        Some(value) => {
            let mut replacement = to_toml(setting, new);
            *replacement.decor_mut() = value.decor().clone(); // Keeps a comment on the same line.
            *value = replacement;
        }
        None => drop(table.insert(setting, Item::Value(to_toml(setting, new)))),
    }
    file.write()?;
    let done = if new.is_empty() {
        format!("Removed {setting} from profile {name}")
    } else {
        format!("Set {setting} to {new} in profile {name}")
    };
    let flag = profile.map_or_else(String::new, |name| {
        format!(" --profile {}", shell_word(name))
    });
    output::eprint(format!(
        "{done}. Revert with: holdfast config set {setting} {}{flag}",
        shell_word(&old)
    ));
    Ok(())
}

fn switch_to(profile: &str) -> Result<(), Failure> {
    // Fails if there is no such profile, and lists those that exist.
    Profile::load(Some(profile)).map_err(Failure::usage)?;
    let mut file = ProfileFile::read()?;
    let previous = file.active().to_owned();
    file.document.insert("profile", value(profile));
    file.write()?;
    output::eprint(format!(
        "Using profile {profile}. Revert with: holdfast config use {}",
        shell_operand(&previous)
    ));
    Ok(())
}

struct ProfileFile {
    path: PathBuf,
    document: DocumentMut,
}

impl ProfileFile {
    fn read() -> Result<Self, Failure> {
        let unknown = || Failure::usage("set XDG_CONFIG_HOME or HOME to store profiles");
        let path = Profile::path().ok_or_else(unknown)?;
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(cause) => return Err(file_error(&path, &cause)),
        };
        let document = text.parse().map_err(|cause: TomlError| {
            file_error(&path, &blanks::explain(&text, cause.span(), &cause))
        })?;
        Ok(Self { path, document })
    }

    fn active(&self) -> &str {
        let name = self.document.get("profile").and_then(Item::as_str);
        name.unwrap_or("default")
    }

    /// The table with the settings of a profile, created if it is missing.
    fn table(&mut self, profile: &str) -> Result<&mut Table, Failure> {
        if profile == "default" {
            return Ok(self.document.as_table_mut());
        }
        let mut profiles = Table::new();
        profiles.set_implicit(true);
        let profiles = self
            .document
            .entry("profiles")
            .or_insert(Item::Table(profiles));
        let item = profiles
            .as_table_mut()
            .map(|profiles| profiles.entry(profile).or_insert(Item::Table(Table::new())));
        let table = item.and_then(Item::as_table_mut);
        let path = &self.path;
        table.ok_or_else(|| file_error(path, &format!("profiles.{profile} is not a table")))
    }

    fn write(&self) -> Result<(), Failure> {
        // If the file is a link, its target is written.
        let target = self.path.canonicalize();
        let path = target.unwrap_or_else(|_| self.path.clone());
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(|cause| file_error(folder, &cause))?;
        }
        write_atomically(&path, &self.document.to_string())
            .map_err(|cause| file_error(&path, &cause))
    }
}

fn file_error(path: &Path, cause: &dyn std::fmt::Display) -> Failure {
    Failure::error(format!("{}: {cause}", path.display()))
}

fn to_toml(setting: &str, typed: &str) -> Value {
    if setting == "endpoints" {
        return split_list(typed).collect::<Array>().into();
    }
    typed.into()
}

fn as_typed(item: &Item) -> String {
    let list = item.as_array().map(|items| {
        let texts = items.iter().filter_map(Value::as_str);
        texts.collect::<Vec<_>>().join(",")
    });
    let text = || item.as_str().map(str::to_owned);
    list.or_else(text).unwrap_or_default()
}
