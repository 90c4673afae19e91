//! Lists the subcommands of a command in a help text that fits on a screen.

use std::fmt::Write;

use clap::{Command, Subcommand, builder::Styles};

/// The template for a command with so many subcommands that its options do not fit on a screen. It only names the `rare` ones.
pub fn overview_of<S: Subcommand>(rare: &[&str]) -> String {
    let styles = Styles::default();
    let style = styles.get_literal();
    let commands = S::augment_subcommands(Command::new("holdfast"));
    let visible = commands
        .get_subcommands()
        .filter(|command| !command.is_hide_set());
    let (named, described): (Vec<_>, Vec<_>) =
        visible.partition(|command| rare.contains(&command.get_name()));
    let width = described.iter().map(|command| command.get_name().len());
    let width = width.max().unwrap_or_default();
    let mut text = "{about}\n{usage-heading} {usage}\n".to_owned();
    for command in described {
        let (name, about) = (command.get_name(), command.get_about());
        let about = about.map_or_default(ToString::to_string);
        write!(text, "\n  {style}{name:<width$}{style:#} {about}")
            .expect("a String takes all text");
    }
    let names = named
        .iter()
        .map(|command| format!("{style}{}{style:#}", command.get_name()));
    let names: Vec<String> = names.collect();
    if !names.is_empty() {
        text = text + "\n\nLess common: " + &names.join(", ");
    }
    text + "{after-help}"
}
