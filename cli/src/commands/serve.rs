//! `holdfast serve`: runs a node until SIGTERM.

use std::path::PathBuf;

use holdfast_cli_lib::output::{self, Failure};
use holdfast_node::{
    diagnostics::logs,
    serve,
    settings::{
        Overrides, Settings,
        kept::{self, Changes},
    },
};

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast serve --node-id 1 --data /var/lib/holdfast\n  holdfast serve --config node.toml --check-config"
)]
#[expect(clippy::struct_excessive_bools, reason = "one for each flag")]
pub struct Serve {
    /// Settings file (TOML)
    #[arg(long)]
    config: Option<PathBuf>,
    /// Id of this node; must never be reused
    #[arg(long)]
    node_id: Option<u64>,
    /// Data folder
    #[arg(long)]
    data: Option<PathBuf>,
    /// Listen address for clients and workers, e.g. 127.0.0.1:7100
    #[arg(long)]
    api: Option<String>,
    /// Listen address for other nodes
    #[arg(long)]
    peer: Option<String>,
    /// Listen address for metrics and health checks
    #[arg(long)]
    admin: Option<String>,
    /// Allow listening beyond loopback without TLS
    #[arg(long)]
    insecure: bool,
    /// Any other setting (repeatable)
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
    /// For tests: append what this node applies to this file
    #[arg(long, hide = true, value_name = "FILE")]
    chaos_tap: Option<PathBuf>,
    /// For tests: print the failpoints and exit
    #[cfg(feature = "chaos")]
    #[arg(long, hide = true)]
    list_failpoints: bool,
    /// Check the settings and exit
    #[arg(long)]
    check_config: bool,
    /// Print the settings with their sources and exit
    #[arg(long)]
    dump_config: bool,
}

impl Serve {
    fn overrides(&self) -> Result<Overrides, Failure> {
        let mut overrides = Overrides::from_environment();
        overrides.file.clone_from(&self.config);
        if let Some(id) = self.node_id {
            overrides = overrides.set("node.id", id);
        }
        if let Some(data) = &self.data {
            overrides = overrides.set("node.data", data.display());
        }
        let listen = [
            ("api", &self.api),
            ("peer", &self.peer),
            ("admin", &self.admin),
        ];
        for (name, address) in listen {
            if let Some(address) = address {
                overrides = overrides.set(&format!("listen.{name}"), address);
            }
        }
        if let Some(tap) = &self.chaos_tap {
            overrides = overrides.set("testing.chaos_tap", tap.display());
        }
        if self.insecure {
            overrides = overrides.set("insecure", true);
        }
        for set in &self.sets {
            let invalid = || Failure::usage(format!("--set needs KEY=VALUE, not {set:?}"));
            let (key, value) = set.split_once('=').ok_or_else(invalid)?;
            overrides = overrides.set(key, value);
        }
        Ok(overrides)
    }

    pub fn call(self) -> Result<(), Failure> {
        #[cfg(feature = "chaos")]
        if self.list_failpoints {
            for (name, about) in holdfast_node::chaos::POINTS {
                output::print(format_args!("{name:26} {about}"));
            }
            return Ok(());
        }
        let overrides = self.overrides()?;
        let given = Settings::load(&overrides).map_err(Failure::usage)?;
        let settings = given
            .with_kept(kept::FILE, Changes::Longer)
            .map_err(Failure::usage)?;
        let mut warnings = given.overruled_by(&settings.given());
        warnings.extend(settings.warnings());
        if self.dump_config {
            output::print(settings.dump());
            return Ok(());
        }
        if self.check_config {
            serve::verify_certificates(&settings).map_err(Failure::usage)?;
            // A node that starts reports this later, when it knows the values of its cluster.
            warnings.extend(settings.timing_problem());
            warnings.iter().for_each(output::eprint);
            if !settings.unclear.is_empty() {
                return Err(Failure::usage(
                    "a node starts with these settings, but some are unclear; correct them",
                ));
            }
            output::eprint("Settings are valid");
            return Ok(());
        }
        logs::init_logs(&settings).map_err(Failure::error)?;
        for warning in &warnings {
            tracing::warn!("{warning}");
        }
        #[cfg(feature = "chaos")]
        holdfast_node::chaos::arm_failpoints().map_err(Failure::usage)?;
        serve::run(settings).map_err(Failure::error)
    }
}
