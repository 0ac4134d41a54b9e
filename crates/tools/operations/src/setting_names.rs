//! Converts the short names and the units that users write to the settings that a cluster stores.

use settings::SettingFamily;

use crate::Notify;

/// Converts a Kafka setting in hours or minutes to its `.ms` equivalent, keeping the unit in the
/// value: `log.retention.hours=48` becomes `log.retention.ms=48h`. Returns `None` if no such
/// conversion applies.
pub fn convert_to_ms(family: SettingFamily, name: &str, value: &str) -> Option<(String, String)> {
    let in_hours = name.strip_suffix(".hours").map(|start| (start, "h"));
    let (start, unit) = in_hours.or_else(|| name.strip_suffix(".minutes").map(|start| (start, "m")))?;
    if family.setting(name).is_some() {
        return None;
    }
    let setting = family.setting(&format!("{start}.ms"))?;
    let number: i64 = value.trim().parse().ok()?;
    // -1 means unlimited.
    let value = if number < 0 { number.to_string() } else { format!("{number}{unit}") };
    Some((setting.name.to_owned(), value))
}

/// Expands a short name such as `retention`, and converts `7d` or `1GiB` to the number that the
/// cluster stores. Leaves unknown names and invalid values to the controller, which may be newer.
pub fn expand_setting(
    family: SettingFamily,
    (name, value): (String, String),
    notify: Notify,
) -> (String, String) {
    if let Some((known, converted)) = convert_to_ms(family, &name, &value) {
        notify(&format!("`{name}={value}` stands for `{known}={converted}`"));
        return expand_setting(family, (known, converted), notify);
    }
    let Some(setting) = family.setting_for(&name, &value) else { return (name, value) };
    if setting.name != name {
        notify(&format!("`{name}` stands for `{}`", setting.name));
    }
    (setting.name.to_owned(), setting.without_unit(&value).unwrap_or(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_in_hours_and_minutes_are_converted_to_milliseconds() {
        let converted = |name, value| convert_to_ms(SettingFamily::Broker, name, value);
        let unlimited = Some(("log.retention.ms".to_owned(), "-1".to_owned()));
        assert_eq!(converted("log.retention.minutes", "-1"), unlimited);
        assert_eq!(converted("offsets.retention.minutes", "60"), None, "this setting exists");
        assert_eq!(converted("log.retention.hours", "two"), None);
        assert_eq!(converted("colour.hours", "2"), None);
    }
}
