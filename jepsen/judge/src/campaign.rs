//! `Judge`: plays one case after the other in the same theatre, and gives each its verdict.

use anyhow::Result;
use tracing_subscriber::EnvFilter;

use crate::{
    case::Case,
    evidence::Evidence,
    interpreter::BUG,
    laws::{self, Verdict},
    play::play,
    theatre::{Language, Theatre},
};

/// A test cluster remembers all that has happened to it.
const PLAYS_PER_THEATRE: u32 = 500;

pub struct Judge {
    language: Language,
    theatre: Option<Theatre>,
    pub is_traced: bool,
}

impl Judge {
    pub fn new(language: Language) -> Self {
        hide_expected_failures();
        Self {
            language,
            theatre: None,
            is_traced: false,
        }
    }

    /// Fails only if the worker does not start.
    pub async fn judge(&mut self, case: &Case) -> Result<Verdict> {
        let evidence = self.play(case).await?;
        let calm = match laws::without_crashes(case) {
            Some(calm) => Some(self.play(&calm).await?),
            None => None,
        };
        Ok(laws::judge(case, &evidence, calm.as_ref()))
    }

    async fn play(&mut self, case: &Case) -> Result<Evidence> {
        let mut theatre = match self.theatre.take() {
            Some(theatre) => theatre,
            None => Theatre::open(self.language).await?,
        };
        let evidence = play(&mut theatre, case, self.is_traced).await;
        // What a play leaves open would go on in the next one.
        if evidence.trouble.is_none() && theatre.plays < PLAYS_PER_THEATRE {
            self.theatre = Some(theatre);
        }
        Ok(evidence)
    }
}

/// Keeps the failures and panics that programs are meant to have out of the output. `RUST_LOG` shows the worker's log.
fn hide_expected_failures() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into());
        tracing_subscriber::fmt().with_env_filter(filter).init();
        let hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if panic.payload_as_str() != Some(BUG) {
                hook(panic);
            }
        }));
    });
}
