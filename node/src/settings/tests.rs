//! Tests of the settings as a node uses them.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::diagnostics::redact;

fn flags() -> Overrides {
    Overrides::default().set("node.id", 1)
}

fn errors(overrides: &Overrides) -> Vec<String> {
    Settings::load(overrides).unwrap_err().0
}

#[test]
fn the_defaults_need_only_a_node_id() {
    let settings = Settings::load(&flags()).unwrap();
    assert_eq!(settings.listen.api.to_string(), "127.0.0.1:7100");
    assert_eq!(settings.profile, Profile::Lan);
    let errors = errors(&Overrides::default());
    assert_eq!(errors.len(), 1);
    assert!(errors[0].contains("node.id"), "{errors:?}");
}

#[test]
fn a_redacted_dump_has_the_same_settings_without_their_secrets() {
    let key = "hf_0123456789abcdef";
    let settings = Settings::load(&flags().set("listen.hosts", key)).unwrap();
    assert!(settings.dump().contains(key));
    let redacted = settings.redacted_dump();
    assert!(!redacted.contains(key), "{redacted}");
    assert_eq!(redacted.replace(redact::REDACTED, key), settings.dump());
}

#[test]
fn a_flag_replaces_the_environment_which_replaces_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("holdfast.toml");
    let file = "[node]\nid = 7\n[lease]\nbeat = \"2s\"\nterm = \"9s\"\n[disk]\nsoft = 20\n";
    std::fs::write(&path, file).unwrap();
    let overrides = Overrides {
        file: Some(path),
        environment: vec![
            ("HOLDFAST_LEASE__BEAT".into(), "3s".into()),
            ("HOLDFAST_ENDPOINTS".into(), "x".into()),
        ],
        ..Overrides::default()
    };
    let settings = Settings::load(&overrides.set("lease.term", "12s")).unwrap();
    assert_eq!(settings.node, 7);
    assert_eq!(settings.disk.soft_percent, 20);
    assert_eq!(settings.lease.beat, Duration::from_secs(3));
    assert_eq!(settings.lease.term, Duration::from_secs(12));
    let dump = settings.dump();
    assert!(
        dump.contains("beat = \"3s\"  # environment HOLDFAST_LEASE__BEAT"),
        "{dump}"
    );
    dump.parse::<toml::Table>().unwrap();
}

#[test]
fn a_settings_file_may_be_utf16_as_some_shells_write_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\u{feff}node.id = 7\n".encode_utf16();
    let bytes: Vec<u8> = text.flat_map(u16::to_le_bytes).collect();
    std::fs::write(file.path(), bytes).unwrap();
    let overrides = Overrides {
        file: Some(file.path().to_owned()),
        ..Overrides::default()
    };
    assert_eq!(Settings::load(&overrides).unwrap().node, 7);
}

#[test]
fn a_no_break_space_in_the_settings_file_is_named_with_its_line_and_column() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let overrides = Overrides {
        file: Some(file.path().to_owned()),
        ..Overrides::default()
    };
    for (line, column) in [
        ("id\u{a0}= 7", 3),
        ("id =\u{a0}7", 5),
        ("id = 7\u{a0}", 7),
        ("\u{a0}id = 7", 1),
        ("\u{a0}", 1),
        ("data = \"d\"\u{a0}# the disk", 11),
    ] {
        std::fs::write(file.path(), format!("[node]\n{line}\n")).unwrap();
        let expected = format!("line 2 has a no-break space (U+00A0) in column {column};");
        let errors = errors(&overrides);
        assert!(errors[0].contains(&expected), "{line}: {errors:?}");
    }
}

#[test]
fn an_empty_variable_counts_as_not_set() {
    let variables = ["HOLDFAST_LISTEN__API", "HOLDFAST_RAFT__PROFILE"];
    let overrides = Overrides {
        environment: variables
            .map(|name| (name.to_owned(), String::new()))
            .into(),
        ..flags()
    };
    let settings = Settings::load(&overrides).unwrap();
    assert_eq!(settings.listen.api.to_string(), "127.0.0.1:7100");
}

#[test]
fn a_mistake_in_the_file_is_reported_with_what_to_correct() {
    let refused = |text: &str| Settings::parse(text).unwrap_err().to_string();
    let invalid = refused("[node\nid = 1\n");
    let names_cause = invalid.contains("not valid TOML") && !invalid.contains("node.id");
    assert!(names_cause, "{invalid}");
    // The name listen.peer is closer to listen.insecure.
    for table in ["node", "listen"] {
        let in_table = refused(&format!("[{table}]\ninsecure = true\n"));
        let remedy = "did you mean insecure? Write it above the first table";
        assert!(in_table.contains(remedy), "{in_table}");
    }
    let of_cluster = refused("[node]\nid = 1\n[backup]\nto = \"/mnt\"\n");
    assert!(of_cluster.contains("`holdfast cluster set backup.to="));
}

#[test]
fn the_name_of_a_setting_may_have_any_letter_case_and_spaces_around_it() {
    let settings = Settings::load(&flags().set("LEASE.Term ", " 12s"));
    assert_eq!(settings.unwrap().lease.term, Duration::from_secs(12));
}

#[test]
fn a_choice_may_have_any_letter_case() {
    let settings = Settings::load(&flags().set("telemetry.format", "JSON"));
    assert_eq!(settings.unwrap().log_format, LogFormat::Json);
    let refused = errors(&flags().set("telemetry.format", "xml"));
    assert!(refused[0].contains("expected auto, text or json"));
}

#[test]
fn all_errors_are_reported_together_and_an_unknown_key_with_the_nearest_name() {
    let overrides = flags()
        .set("listen.app", "127.0.0.1:1")
        .set("lease.beat", "fast")
        .set("disk.hard", "50")
        .set("raft.profile", "moon");
    let errors = errors(&overrides);
    assert_eq!(errors.len(), 4, "{errors:?}");
    let suggestion = "did you mean listen.api?";
    assert!(
        errors.iter().any(|error| error.contains(suggestion)),
        "{errors:?}"
    );
}

#[test]
fn other_addresses_than_loopback_need_insecure_and_an_address_for_clients() {
    let open = flags().set("listen.api", "0.0.0.0:7100");
    assert!(
        errors(&open)
            .iter()
            .any(|error| error.contains("--insecure"))
    );
    let insecure = open.set("insecure", true);
    assert!(errors(&insecure)[0].contains("advertise.api"));
    let advertised = insecure.set("advertise.api", "n1:7100");
    let settings = Settings::load(&advertised).unwrap();
    assert_eq!(settings.advertise.api.as_deref(), Some("n1:7100"));
}

#[test]
fn an_advertised_url_is_an_address_and_one_that_nobody_can_use_is_refused() {
    for url in ["http://127.0.0.1:7200", "https://127.0.0.1:7200/"] {
        let settings = Settings::load(&flags().set("advertise.api", url)).unwrap();
        assert_eq!(settings.advertise.api.unwrap(), "127.0.0.1:7200");
    }
    for useless in ["0.0.0.0:7300", ":7300"] {
        let refused = errors(&flags().set("advertise.api", useless));
        assert!(
            refused[0].starts_with(&format!("advertise.api = {useless:?}")),
            "{refused:?}"
        );
    }
    let without_port = errors(&flags().set("advertise.api", "n1"));
    assert!(without_port[0].contains("expected HOST:PORT"));
}

#[test]
fn a_seed_without_a_port_has_the_default_port_for_other_nodes() {
    let seeds = flags().set("cluster.seeds", "n2, 10.0.0.3:7201");
    let settings = Settings::load(&seeds).unwrap();
    let expected = ["n2:7101", "10.0.0.3:7201"];
    assert_eq!(settings.seeds, expected);
}

#[test]
fn the_names_of_a_node_are_host_names_or_urls() {
    let hosts = |typed: &str| Settings::load(&flags().set("listen.hosts", typed));
    let typed = "https://a.example/, b.example., c.example:8443, ::1";
    let expected = ["a.example", "b.example", "c.example:8443", "[::1]"];
    assert_eq!(hosts(typed).unwrap().hosts, expected);
    for typed in ["*.example", r#"["a.example"]"#, "a.example b.example"] {
        let refused = hosts(typed).unwrap_err().to_string();
        assert!(refused.contains("is not a host name"), "{refused}");
    }
}

#[test]
fn a_seed_that_cannot_be_used_is_refused_with_the_right_form() {
    for useless in ["a:7101;b:7201", "n2:71010", ":7101"] {
        let refused = errors(&flags().set("cluster.seeds", format!("n1:7101,{useless}")));
        assert!(
            refused[0].contains(&format!("{useless:?} cannot be used")),
            "{refused:?}"
        );
        assert!(refused[0].contains("10.0.0.1:7101,10.0.0.2:7101"));
    }
}

#[test]
fn every_setting_for_tests_causes_a_warning() {
    let warnings = |flags: &Overrides| Settings::load(flags).unwrap().warnings();
    assert!(warnings(&flags()).is_empty());
    let names = KEYS.iter().map(|key| key.name);
    for name in names.filter(|name| name.starts_with("testing.")) {
        let value = match name {
            "testing.clock_ahead" => "1h",
            "testing.demo_show" => "127.0.0.1:7400",
            "testing.chaos_tap" => "/tmp/tap.jsonl",
            _ => "true",
        };
        let warnings = warnings(&flags().set(name, value));
        assert_eq!(warnings.len(), 1, "{name}: {warnings:?}");
        assert!(warnings[0].starts_with(name), "{warnings:?}");
    }
}

#[test]
fn a_duration_that_can_be_read_in_several_ways_is_refused() {
    for name in ["lease.term", "retention.failed"] {
        for (value, cause) in [("3M", "could mean minutes"), ("30", "unit")] {
            let refused = errors(&flags().set(name, value));
            assert!(
                refused[0].starts_with(name) && refused[0].contains(cause),
                "{refused:?}"
            );
        }
    }
}

#[test]
fn a_variable_with_one_underscore_instead_of_two_is_refused_with_its_right_name() {
    let mut overrides = flags();
    let names = [
        "HOLDFAST_RAFT_KEEP_ENTRIES",
        "HOLDFAST_RAFT__SNAPSHOT_ENTRIES",
        "HOLDFAST_KEY_FILE",
    ];
    overrides.environment = names.map(|name| (name.to_owned(), "9".to_owned())).into();
    let refused = errors(&overrides);
    assert_eq!(refused.len(), 1, "{refused:?}");
    assert!(
        refused[0].ends_with("HOLDFAST_RAFT__KEEP_ENTRIES"),
        "{refused:?}"
    );
}

/// The settings of a node whose folder has kept this value.
fn with_kept(name: &str, value: &str) -> Settings {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join(kept::FILE),
        format!("{name} = {value:?}"),
    )
    .unwrap();
    let given = Settings::load(&flags().set("node.data", folder.path().display())).unwrap();
    given.with_kept(kept::FILE, kept::Changes::Longer).unwrap()
}

#[test]
fn a_node_whose_folder_has_kept_an_unclear_retention_starts_and_deletes_nothing_and_names_it() {
    let load = |value| with_kept("retention.failed", value);
    for (value, cause) in [("3M", "could mean minutes"), ("7", "has no unit")] {
        let settings = load(value);
        let named = format!("retention.failed: \"{value}\" {cause}");
        assert!(settings.warnings()[0].starts_with(&named), "{settings:?}");
        let Retention { failed, ids, .. } = settings.retention;
        assert!(failed.min(ids) >= Duration::from_hours(24 * 36_500));
    }
    assert!(load("3m").warnings().is_empty());
}

#[test]
fn another_unclear_duration_that_is_stored_keeps_its_meaning_and_is_named() {
    let settings = with_kept("lease.term", "2M");
    assert_eq!(settings.lease.term, Duration::from_mins(2));
    assert!(settings.unclear[0].ends_with("takes it for 2 minutes"));
    let of_cluster = at_start::Values::from([("lease.term".to_owned(), "30".to_owned())]);
    let settings = Settings::load(&flags())
        .unwrap()
        .with_cluster_values(&of_cluster);
    assert_eq!(settings.unwrap().lease.term, Duration::from_secs(30));
}

#[test]
fn a_node_that_requires_tls_may_listen_anywhere_and_needs_its_certificates() {
    let required = flags().set("tls.mode", "require");
    let missing = errors(&required);
    assert_eq!(missing.len(), 2, "{missing:?}");
    let required = required
        .set("tls.certificate", "/x/n1.pem")
        .set("tls.ca", "/x/ca.pem")
        .set("listen.api", "10.0.0.1:7100");
    let settings = Settings::load(&required).unwrap();
    assert!(!settings.is_exposed());
    let accepting = required.set("tls.mode", "accept");
    assert!(errors(&accepting)[0].contains("--insecure"));
    let insecure = Settings::load(&accepting.set("insecure", true)).unwrap();
    assert!(insecure.is_exposed());
}

#[test]
fn a_certificate_without_a_tls_mode_is_refused() {
    let without_mode = flags()
        .set("tls.certificate", "/x/n1.pem")
        .set("tls.clients", "certificate");
    let refused = errors(&without_mode);
    assert_eq!(refused.len(), 1, "{refused:?}");
    let expected = "tls.certificate, tls.clients: no effect without tls.mode";
    assert!(refused[0].starts_with(expected), "{refused:?}");
    assert!(Settings::load(&without_mode.set("tls.mode", "off")).is_ok());
}

#[test]
fn an_error_does_not_show_a_key_that_was_given_in_place_of_its_hash() {
    let key = format!("hf_{}", "12".repeat(32));
    let errors = errors(&flags().set("access.recovery_key", &key));
    assert!(errors[0].contains("SHA-256") && !errors[0].contains("1212"));
    let hash = flags().set("access.recovery_key", "12".repeat(32));
    let settings = Settings::load(&hash).unwrap();
    assert_eq!(settings.recovery_key, Some(KeyHash([0x12; 32])));
}

#[test]
fn the_decoder_of_the_console_is_a_plain_url() {
    let decoder = |url: &str| Settings::load(&flags().set("console.decoder", url));
    let url = "https://decoder.example/decode";
    assert_eq!(decoder(url).unwrap().decoder.as_deref(), Some(url));
    assert!(decoder("decoder.example").is_err());
    assert!(decoder("https://a.example; script-src *").is_err());
}

#[test]
fn a_term_too_short_for_its_beats_is_refused() {
    let short_term = flags().set("lease.term", "2s");
    assert!(errors(&short_term)[0].contains("too short"));
    assert!(Settings::load(&short_term.set("lease.beat", "300ms")).is_ok());
}

#[test]
fn a_retention_of_ids_that_is_too_short_is_extended_and_prevents_no_start() {
    let settings = Settings::load(&flags().set("retention.ids", "29d")).unwrap();
    assert_eq!(settings.retention.ids, settings.retention.failed);
}

#[test]
fn a_retention_of_0_needs_a_unit_because_it_deletes_everything() {
    let refused = errors(&flags().set("retention.completed", "0"));
    assert!(refused[0].contains("7d"), "{refused:?}");
    let at_once = Settings::load(&flags().set("retention.completed", "0s"));
    assert_eq!(at_once.unwrap().retention.completed, Duration::ZERO);
}

#[test]
fn an_idle_connection_stays_open_for_longer_than_the_minute_of_usual_proxies() {
    let idle = |overrides: &Overrides| Settings::load(overrides).unwrap().listen.idle;
    assert_eq!(idle(&flags()), Duration::from_secs(75));
    assert_eq!(idle(&flags().set("listen.idle", "0")), Duration::ZERO);
    assert_eq!(
        idle(&flags().set("listen.idle", "1.5h")),
        Duration::from_mins(90)
    );
}

#[test]
fn a_damaged_file_never_panics_and_a_dump_is_read_back_as_the_same_settings() {
    let good = "insecure = true\n[node]\nid = 7\ndata = \"/data\"\n[cluster]\nseeds = [\"a:1\"]\n[lease]\nterm = \"9s\"\n";
    let (mut random, mut valid) = (StdRng::seed_from_u64(1), 0);
    for _ in 0..2_000 {
        let mut bytes = good.as_bytes().to_vec();
        for _ in 0..random.random_range(1..=3) {
            let at = random.random_range(0..bytes.len());
            let ascii: u8 = random.random_range(0..128);
            match random.random_range(0..3) {
                0 => bytes[at] = ascii,
                1 => bytes.insert(at, ascii),
                _ => {
                    bytes.remove(at);
                }
            }
        }
        let text = String::from_utf8(bytes).unwrap();
        match Settings::parse(&text) {
            Ok(settings) => {
                let again = Settings::parse(&settings.dump()).unwrap();
                assert!(settings.is_equivalent(&again), "{}", settings.dump());
                valid += 1;
            }
            Err(errors) => assert!(!errors.0.is_empty()),
        }
    }
    assert!(valid > 50, "only {valid} damaged files were still valid");
}

#[test]
fn a_path_of_any_letters_is_written_as_toml() {
    let text = "node.id = 1\nnode.data = \"/a\\u0308 \\\"b\\\" \\\\c\"\n";
    let settings = Settings::parse(text).unwrap();
    let again = Settings::parse(&settings.dump()).unwrap();
    assert_eq!(again.data, Path::new("/a\u{308} \"b\" \\c"));
}
