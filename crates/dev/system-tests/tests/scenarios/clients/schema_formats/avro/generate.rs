//! Random Avro schemas, and random changes to them. A few results are invalid on purpose.

use fastrand::Rng;
use serde_json::{Value, json};

const PRIMITIVES: &[&str] = &["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const NAMESPACES: &[&str] = &["a", "a", "a", "b.c", ""];

pub(super) struct Generator {
    random: Rng,
    /// The full names of the types that a field can use.
    defined: Vec<String>,
    next_number: usize,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: Rng::with_seed(seed), defined: Vec::new(), next_number: 0 }
    }

    /// Returns two versions. Each is a list of references, followed by the schema.
    pub(super) fn pair(&mut self) -> [Vec<Value>; 2] {
        let mut old = Vec::new();
        if self.one_in(4) {
            old.push(self.record(1, ""));
        }
        old.push(if self.one_in(5) { self.any_type(3, "") } else { self.record(3, "") });
        let mut new = old.clone();
        for _ in 0..self.random.usize(1..=3) {
            // A reference stays a valid record, so only the schema itself can be invalid.
            self.change(new.last_mut().unwrap());
        }
        if old.len() > 1 && self.one_in(3) {
            let name = self.fresh("f");
            new[0]["fields"].as_array_mut().unwrap().push(json!({"name": name, "type": "int"}));
        }
        [old, new]
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.random.usize(..count) == 0
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.random.usize(..items.len())].clone()
    }

    fn fresh(&mut self, prefix: &str) -> String {
        self.next_number += 1;
        format!("{prefix}{}", self.next_number)
    }

    fn any_type(&mut self, depth: usize, namespace: &str) -> Value {
        if depth == 0 || !self.one_in(4) {
            return self.branch(depth, namespace);
        }
        let mut branches = if self.one_in(3) { Vec::new() } else { vec![json!("null")] };
        for _ in 0..self.random.usize(1..=3) {
            let branch = self.branch(depth, namespace);
            let key = |it: &Value| it.get("name").or_else(|| it.get("type")).unwrap_or(it).clone();
            if branches.iter().all(|known| key(known) != key(&branch)) {
                branches.push(branch);
            }
        }
        Value::Array(branches)
    }

    fn branch(&mut self, depth: usize, namespace: &str) -> Value {
        match self.random.usize(..if depth == 0 { 9 } else { 14 }) {
            0 => json!({"type": self.pick(PRIMITIVES)}),
            1 | 2 => self.logical(),
            3 | 6 => {
                let symbols: Vec<_> = (0..self.random.usize(1..4)).map(|index| format!("S{index}")).collect();
                let mut new = self.named("enum", namespace).0;
                new["symbols"] = json!(symbols);
                if self.one_in(3) {
                    new["default"] = json!("S0");
                }
                new
            }
            4 => self.fixed(namespace),
            5 if !self.defined.is_empty() => json!(self.pick(&self.defined.clone())),
            9 => json!({"type": "array", "items": self.any_type(depth - 1, namespace)}),
            10 => json!({"type": "map", "values": self.any_type(depth - 1, namespace)}),
            11.. => self.record(depth - 1, namespace),
            _ => json!(self.pick(PRIMITIVES)),
        }
    }

    fn logical(&mut self) -> Value {
        let precision = self.random.u8(..25);
        let scale = self.random.u8(..5);
        let time = ["time-", "timestamp-", "local-timestamp-"];
        let time = format!("{}{}", self.pick(&time), self.pick(&["millis", "micros", "nanos"]));
        self.pick(&[
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}),
            json!({"type": "int", "logicalType": "date"}),
            json!({"type": "int", "logicalType": "time-millis"}),
            json!({"type": "long", "logicalType": time}),
            json!({"type": "long", "logicalType": time, "connect.version": 1}),
            json!({"type": "string", "logicalType": "uuid"}),
            json!({"type": "string", "avro.java.string": "String"}),
        ])
    }

    fn fixed(&mut self, namespace: &str) -> Value {
        let mut new = self.named("fixed", namespace).0;
        new["size"] = json!(self.pick(&[1, 2, 12, 16]));
        if self.one_in(2) {
            new["logicalType"] = json!(self.pick(&["decimal", "uuid", "duration"]));
            new["precision"] = json!(self.random.u8(1..8));
        }
        new
    }

    /// Returns the start of a named type, and its namespace.
    fn named(&mut self, kind: &str, enclosing: &str) -> (Value, String) {
        let name = self.fresh("T");
        let namespace = self.pick(NAMESPACES);
        let (mut new, namespace) = match self.random.usize(..3) {
            0 => (json!({"type": kind, "name": name, "namespace": namespace}), namespace),
            1 => (json!({"type": kind, "name": format!("{namespace}.{name}")}), namespace),
            _ => (json!({"type": kind, "name": name}), enclosing),
        };
        self.annotate(&mut new);
        if !namespace.is_empty() {
            self.defined.push(format!("{namespace}.{name}"));
        }
        (new, namespace.to_owned())
    }

    fn record(&mut self, depth: usize, enclosing: &str) -> Value {
        let (mut new, namespace) = self.named("record", enclosing);
        new["fields"] = (0..self.random.usize(..5)).map(|_| self.field(depth, &namespace)).collect();
        new
    }

    fn field(&mut self, depth: usize, namespace: &str) -> Value {
        let mut field = json!({"name": self.fresh("f"), "type": self.any_type(depth, namespace)});
        if let Some(default) = self.default_of(&field["type"]).filter(|_| self.one_in(2)) {
            field["default"] = default;
        }
        if self.one_in(10) {
            field["order"] = json!(self.pick(&["ascending", "DESCENDING", "ignore"]));
        }
        self.annotate(&mut field);
        field
    }

    fn default_of(&mut self, of: &Value) -> Option<Value> {
        if let Value::Array(branches) = of {
            let branch = if self.one_in(8) { branches.last() } else { branches.first() };
            return self.default_of(branch?);
        }
        Some(match of.get("type").unwrap_or(of).as_str()? {
            "null" => Value::Null,
            "boolean" => json!(true),
            "int" | "long" => json!(self.random.i32(..)),
            "float" | "double" => self.pick(&[json!(0), json!(1.5), json!(1e-5), json!(12_345_678.5)]),
            "bytes" | "string" => json!("\u{ff}"),
            "enum" => json!("S0"),
            "fixed" => json!("\0".repeat(of["size"].as_u64()? as usize)),
            "array" => json!([]),
            "map" => json!({}),
            _ => return None,
        })
    }

    fn annotate(&mut self, object: &mut Value) {
        match self.random.usize(..12) {
            0 => object["doc"] = json!("a \"doc\"\n\u{1b}\u{7f}/\u{e4}"),
            1 => object["x"] = json!({"list": [null, -0.25, 1e21, i64::MAX], "empty": {}}),
            _ => {}
        }
    }

    /// Changes a random part of a type.
    fn change(&mut self, of: &mut Value) {
        let is_last = self.one_in(4);
        let key = ["fields", "items", "values"].into_iter().find(|key| of.get(key).is_some());
        match (key, &mut *of) {
            (None, Value::Array(branches)) if !branches.is_empty() => {
                let index = self.random.usize(..branches.len());
                match self.random.usize(..6) {
                    0 => drop(branches.remove(index)),
                    1 => branches.push(self.branch(1, "a")),
                    2 => branches.reverse(),
                    3 => *of = branches.remove(index),
                    _ => self.change(&mut branches[index]),
                }
            }
            (Some("fields"), _) if !self.one_in(8) => {
                self.change_fields(of["fields"].as_array_mut().unwrap())
            }
            (Some(key @ ("items" | "values")), _) if !is_last => self.change(&mut of[key]),
            (_, Value::Object(members)) if members.contains_key("name") && !is_last => self.change_named(of),
            (_, Value::Object(members)) if members.contains_key("scale") && !is_last => {
                of[self.pick(&["scale", "precision"])] = json!(self.random.u8(..10));
            }
            _ => {
                *of = match self.random.usize(..5) {
                    0 => json!(["null", of.take()]),
                    1 => self.any_type(1, "a"),
                    2 => self.logical(),
                    _ => json!(self.pick(&PRIMITIVES[2..])),
                }
            }
        }
    }

    fn change_named(&mut self, of: &mut Value) {
        match (self.random.usize(..6), of["type"].as_str()) {
            (0, _) => of["namespace"] = json!(self.pick(NAMESPACES)),
            (1 | 2, Some("fixed")) => of["size"] = json!(self.random.u8(1..3)),
            (1, Some("enum")) => of["default"] = json!("S0"),
            (2..=4, Some("enum")) => {
                of["symbols"] =
                    self.pick(&[json!(["S0"]), json!(["S1", "S0"]), json!(["S0", "S1", "S2", "S3"])]);
            }
            _ => self.rename(of, "T"),
        }
    }

    fn rename(&mut self, of: &mut Value, prefix: &str) {
        let prefix = if self.one_in(20) { "not-valid" } else { prefix };
        let old = std::mem::replace(&mut of["name"], json!(self.fresh(prefix)));
        // Java prints an alias without a namespace so that it changes its meaning.
        if self.one_in(2) && !old.as_str().unwrap().starts_with('.') {
            of["aliases"] = json!([old]);
        }
    }

    fn change_fields(&mut self, fields: &mut Vec<Value>) {
        if fields.is_empty() || self.one_in(6) {
            return fields.push(self.field(1, "a"));
        }
        let index = self.random.usize(..fields.len());
        match self.random.usize(..24) {
            0..=2 => drop(fields.remove(index)),
            3..=5 => self.rename(&mut fields[index], "f"),
            6 => fields.reverse(),
            7 => fields[index]["default"] = self.pick(&[json!(null), json!("1.5"), json!("NaN"), json!(1)]),
            _ => {
                self.change(&mut fields[index]["type"]);
                if !self.one_in(10) {
                    fields[index].as_object_mut().unwrap().remove("default");
                }
            }
        }
    }
}
