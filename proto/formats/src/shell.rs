//! Quotes the values in commands that people copy into their shell.

/// Writes the value of an option as one word that a shell does not interpret.
pub fn word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:@%+,=".contains(c);
    // zsh replaces a word that begins with `=` by the path of a program.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Writes an argument without an option, such as a run id. It has to come after all options: behind `--`, an id that
/// begins with a dash is not taken for an option.
pub fn operand(text: &str) -> String {
    let word = word(text);
    if text.starts_with('-') {
        format!("-- {word}")
    } else {
        word
    }
}
