//! Fetches Kafka's jars with Maven and reads them with `unzip`.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Returns the path of a jar such as `kafka-clients`. The first call downloads it to `target/`.
pub(super) fn fetch(root: &Path, artifact: &str, version: &str) -> Result<PathBuf, String> {
    let dir = root.join("target/kafka-clients");
    let jar = dir.join(format!("{artifact}-{version}.jar"));
    if jar.exists() {
        return Ok(jar);
    }
    let status = Command::new("mvn")
        .args(["-q", "dependency:copy"])
        .arg(format!("-Dartifact=org.apache.kafka:{artifact}:{version}"))
        .arg(format!("-DoutputDirectory={}", dir.display()))
        .current_dir(std::env::temp_dir())
        .status()
        .map_err(|error| format!("cannot start mvn, which downloads {artifact} {version}: {error}"))?;
    if status.success() && jar.exists() {
        Ok(jar)
    } else {
        Err(format!("mvn cannot download {artifact} {version}: {status}"))
    }
}

pub(super) fn read(jar: &Path, file: &str) -> Result<String, String> {
    let output = Command::new("unzip")
        .arg("-p")
        .args([jar, Path::new(file)])
        .output()
        .map_err(|error| format!("cannot run `unzip`: {error}"))?;
    if !output.status.success() {
        return Err(format!("{} has no {file}", jar.display()));
    }
    String::from_utf8(output.stdout).map_err(|error| format!("{file} is not valid UTF-8: {error}"))
}
