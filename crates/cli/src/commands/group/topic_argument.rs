//! Parses `--topic TOPIC[:PARTITIONS]`.

use http_api::groups::ResetTopic;

pub(super) fn parse_topic(text: &str) -> Result<ResetTopic, String> {
    let Some((topic, partitions)) = text.split_once(':') else {
        return Ok(ResetTopic { topic: text.to_owned(), partitions: None });
    };
    let partition =
        |text: &str| text.parse().map_err(|error| format!("invalid partition number `{text}`: {error}"));
    let partitions = partitions.split(',').map(partition).collect::<Result<_, String>>()?;
    Ok(ResetTopic { topic: topic.to_owned(), partitions: Some(partitions) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_can_have_partitions() {
        let topic = parse_topic("orders:0,2").unwrap();
        assert_eq!((topic.topic.as_str(), topic.partitions), ("orders", Some(vec![0, 2])));
        assert_eq!(parse_topic("orders").unwrap().partitions, None);
        assert!(parse_topic("orders:x").is_err());
    }
}
