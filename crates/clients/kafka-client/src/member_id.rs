//! The ids that members of share groups and KIP-848 groups choose for themselves.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use uuid::Uuid;

/// Returns a random id formatted like Kafka's `Uuid`: 22 base64 characters. Kafka 4.1 rejects other
/// formats in ShareFetch.
pub fn new_member_id() -> String {
    URL_SAFE_NO_PAD.encode(Uuid::new_v4().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_ids_are_uuids_in_the_form_of_kafka() {
        let id = new_member_id();
        assert_eq!((id.len(), URL_SAFE_NO_PAD.decode(&id).unwrap().len()), (22, 16), "{id}");
        assert_ne!(id, new_member_id());
    }
}
