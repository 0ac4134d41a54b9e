//! The output of `-o yaml`.

use std::io::{self, Write};

/// Writes a YAML document of a stream, with its separator.
pub fn write_yaml_item(item: &dyn erased_serde::Serialize, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(b"---\n")?;
    write_yaml(item, out)
}

/// Writes a YAML document. All commands use this function, so the serializer is compiled once.
pub fn write_yaml(data: &dyn erased_serde::Serialize, out: &mut dyn Write) -> io::Result<()> {
    let mut text = serde_saphyr::to_string(&data).map_err(io::Error::other)?;
    // This key marks raw JSON. Other data is not converted, because a tree sorts the fields.
    if text.contains("$serde_json::private::") {
        text = serde_saphyr::to_string(&common::JsonTree::of(&data)?).map_err(io::Error::other)?;
    }
    writeln!(out, "{}", text.strip_suffix('\n').unwrap_or(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_json_becomes_yaml() {
        let raw = serde_json::value::RawValue::from_string(r#"{"host": "db"}"#.to_owned()).unwrap();
        let mut out = Vec::new();
        write_yaml(&raw, &mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "host: db\n");
    }
}
