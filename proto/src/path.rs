//! Parses paths as a shell would, for files of settings, variables and options such as `--data=~/holdfast`.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
};

/// Removes spaces at the ends, and replaces a `~` at the beginning, `$NAME` and `${NAME}`. If something exists under
/// exactly the typed name, the path stays as it is.
///
/// An error does not repeat the path, which may be an API key by mistake.
pub fn parse(typed: impl AsRef<Path>) -> Result<PathBuf, String> {
    let typed = typed.as_ref();
    match typed.to_str() {
        Some(text) if typed.symlink_metadata().is_err() => expand(text, |name| env::var_os(name)),
        _ => Ok(typed.to_owned()),
    }
}

/// Whether a shell would leave a path as it is. Only such a path means the same on every machine.
pub fn is_literal(text: &str) -> bool {
    expand(text, |_| None).is_ok_and(|path| path.as_os_str() == text)
}

/// As [`parse`], with these variables, and whatever files exist.
pub fn expand(text: &str, variable: impl Fn(&str) -> Option<OsString>) -> Result<PathBuf, String> {
    let text = text.trim();
    if text.is_empty() {
        return Err("the path is empty".to_owned());
    }
    if let Some(found) = text.chars().find(|c| c.is_control()) {
        return Err(format!("the path contains {found:?}; remove it"));
    }
    if text
        .rsplit_once("${")
        .is_some_and(|(_, rest)| !rest.contains('}'))
    {
        return Err("a variable in a path is written as $NAME or ${NAME}".to_owned());
    }
    let value_of = |name: &str| {
        let value = variable(name).and_then(|value| value.into_string().ok());
        value.filter(|value| !value.is_empty()).ok_or_else(|| {
            format!("the path needs the variable {name}, which is not set; write the whole path")
        })
    };
    let home = match text.split('/').next() {
        Some("~") => Some(value_of("HOME")?),
        Some(first) if first.starts_with('~') => {
            return Err("only ~/ stands for a home folder; write the whole path, or ./~ for a name that begins with ~".to_owned());
        }
        _ => None,
    };
    let path = shellexpand::full_with_context(text, || home, |name| value_of(name).map(Some));
    Ok(path.map_err(|error| error.cause)?.into_owned().into())
}
