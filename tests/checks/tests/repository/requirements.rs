//! A target of make says what the machine lacks before it compiles anything.

use std::{env, fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

use super::root;

/// Makes a target with a program on the PATH that only prints `answer`. Returns the messages of its failure.
fn refusal(target: &str, program: &str, answer: &str) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("with-{program}"));
    fs::create_dir_all(&folder).unwrap();
    let fake = folder.join(program);
    fs::write(&fake, format!("#!/bin/sh\necho {answer}\n")).unwrap();
    fs::set_permissions(&fake, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", folder.display(), env::var("PATH").unwrap());
    let output = Command::new("make")
        .arg(target)
        .current_dir(root())
        .env("PATH", path)
        .env("XDG_CACHE_HOME", "/dev/null") // so that a target that is not refused builds nothing
        .env_remove("MAKEFLAGS")
        .output()
        .unwrap();
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_python_that_is_too_old_is_named_at_once() {
    for target in ["test", "test-all", "quick", "test-python", "demo-python"] {
        let message = refusal(target, "python3", "Python 3.10.12");
        let expected = "needs Python 3.11 or newer, but python3 is Python 3.10.12";
        assert!(message.contains(expected), "make {target}: {message}");
    }
}

#[test]
fn a_missing_static_library_is_named_at_once() {
    // A compiler answers with the bare name of a library that it does not find.
    let message = refusal("dist", "c++", "libc.a");
    assert!(
        message.contains("static library libc.a is missing"),
        "{message}"
    );
}
