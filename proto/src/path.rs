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
    let value_of = |name: &str| {
        let value = variable(name).filter(|value| !value.is_empty());
        value.ok_or_else(|| {
            format!("the path needs the variable {name}, which is not set; write the whole path")
        })
    };
    let mut rest = text.trim();
    if rest.is_empty() {
        return Err("the path is empty".to_owned());
    }
    if let Some(found) = rest.chars().find(|c| c.is_control()) {
        return Err(format!("the path contains {found:?}; remove it"));
    }
    let mut path = OsString::new();
    if let Some(below_home) = rest.strip_prefix('~') {
        if !below_home.is_empty() && !below_home.starts_with('/') {
            return Err("only ~/ stands for a home folder; write the whole path, or ./~ for a name that begins with ~".to_owned());
        }
        path.push(value_of("HOME")?);
        rest = below_home;
    }
    while let Some((before, after)) = rest.split_once('$') {
        path.push(before);
        let (name, behind) = split_variable(after)?;
        match name {
            "" => path.push("$"),
            name => path.push(value_of(name)?),
        }
        rest = behind;
    }
    path.push(rest);
    Ok(path.into())
}

/// Splits the text after a `$` into the name of a variable and the rest. The name is empty if there is none.
fn split_variable(text: &str) -> Result<(&str, &str), String> {
    let name_bytes = |text: &str| {
        let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
        let is_number = text.starts_with(|c: char| c.is_ascii_digit());
        if is_number {
            0
        } else {
            text.bytes().take_while(is_in_name).count()
        }
    };
    let Some(in_braces) = text.strip_prefix('{') else {
        return Ok(text.split_at(name_bytes(text)));
    };
    match in_braces.split_once('}') {
        Some((name, rest)) if !name.is_empty() && name_bytes(name) == name.len() => {
            Ok((name, rest))
        }
        _ => Err("a variable in a path is written as $NAME or ${NAME}".to_owned()),
    }
}
