//! A GUID equals Confluent's, unless that one has named other content.

use common::SchemaGuid;
use uuid::Uuid;

use super::*;
use crate::guids::RETIRED_GUIDS_MAX;

impl Owner {
    fn guid_of(&mut self, name: &str, request: &SchemaRequest) -> SchemaGuid {
        let (id, _) = self.try_register(name, request).unwrap();
        self.details(id, name).unwrap().schema.guid.unwrap()
    }

    fn guid_of_sale(&mut self, price: &str) -> SchemaGuid {
        self.register("price", price);
        let guid = self.guid_of("sale", &referencing("sale", &[("price", 1)]));
        self.purge("sale");
        self.purge("price");
        guid
    }

    fn restore(&mut self, request: &ImportRequest) -> ImportReport {
        let mut prepared = self.registry.prepare_import(&request.versions);
        request.versions.iter().for_each(|version| prepared.add(version, 7, parse));
        self.write(|it| it.import(request, prepared)).unwrap()
    }
}

#[test]
fn a_guid_keeps_its_meaning_after_a_permanent_deletion_a_compaction_and_a_backup() {
    let mut owner = Owner::default();
    let first = owner.guid_of_sale("cents");
    let mut restored = Owner::default();
    restored.restore(&owner.registry.export());
    for mut owner in [Owner::replay(owner.compacted()), restored] {
        let second = owner.guid_of_sale("euros");
        assert_ne!(second, first);
        assert_eq!([owner.guid_of_sale("cents"), owner.guid_of_sale("euros")], [first, second]);
    }
}

#[test]
fn only_an_import_that_names_a_deleted_guid_reuses_it() {
    let mut source = Owner::default();
    source.register(":.x:price", "euros");
    source.try_register(":.x:sale", &referencing("sale", &[("price", 1)])).unwrap();
    for names_guids in [false, true] {
        let mut owner = Owner::default();
        let guid = owner.guid_of_sale("cents");
        let mut request = source.registry.export();
        request.versions.iter_mut().for_each(|it| it.schema.guid = it.schema.guid.filter(|_| names_guids));
        assert_eq!(owner.restore(&request).added, 2);
        assert_eq!(owner.details(2, ":.x:").unwrap().schema.guid == Some(guid), names_guids);
        owner.purge(":.x:sale");
        assert_eq!(owner.guid_of_sale("cents") == guid, !names_guids);
    }
}

#[test]
fn another_user_cannot_take_the_guid_of_a_future_schema() {
    let with = |key: &str, value: &str| SchemaRequest {
        metadata: Some(json!({"properties": {key: value}}).into()),
        ..schema("order")
    };
    let mut owner = Owner::default();
    let taken = owner.guid_of("eve", &with("own", "erann"));
    assert_eq!(taken, Owner::default().guid_of("ann", &with("owner", "ann")));
    assert_ne!(owner.guid_of("ann", &with("owner", "ann")), taken);
}

#[test]
fn the_list_of_deleted_guids_is_bounded_without_reusing_one() {
    let guid = |number| SchemaGuid(Uuid::from_u128(number as u128));
    let mut owner = Owner::default();
    let known = owner.guid_of_sale("cents");
    let more = RETIRED_GUIDS_MAX - owner.registry.retired_guids.len();
    (0..more).for_each(|number| owner.registry.apply(Record::RetiredGuid(guid(number), guid(0))));
    assert_ne!(owner.guid_of("new", &schema("new")), Owner::default().guid_of("new", &schema("new")));
    owner.purge("new");
    assert_eq!(owner.guid_of_sale("cents"), known);
    assert_eq!(owner.registry.retired_guids.len(), RETIRED_GUIDS_MAX);
}
