//! The texts of findings. Each fix is a change to the new schema, in both directions.

use common::schemas::{Direction, FindingSeverity, SchemaFinding};

use super::{
    compare::Pair,
    logical::{Decimal, Logical},
    matching::can_be_alias,
    types::{Field, Kind, Type, TypeId, Types, list},
    value::{Value, quoted},
};

/// The longest default of a fixed type that a fix spells out, in bytes.
const EXAMPLE_BYTES_MAX: usize = 16;

/// A difference that matters. Where two values appear, the reader's comes first.
#[derive(Debug, Clone, Copy)]
pub(super) enum Problem<'a> {
    Type(Pair),
    Name(Pair),
    Size(usize, usize),
    /// With the writer's branches that have no reader.
    Branches(Pair, &'a [TypeId]),
    /// With the writer's symbols that the reader does not have.
    Symbols(Pair, &'a [&'a str]),
    /// With a field of the writer that may be the same under another name.
    NoDefault(&'a Field, Option<&'a Field>),
    Alias(&'a Field, &'a Field),
    SymbolsAsDefault(&'a [&'a str], &'a str),
    Renamed(&'a Field, &'a Field),
    UnusableDefault(&'a Field),
    /// The branch in the new schema that a default belongs to.
    UnionDefault(TypeId),
    Scale(Pair, Decimal, Decimal),
    Precision(Pair),
    TimeUnit(Pair),
    LogicalType(Pair),
    LossyPromotion(Pair),
    Namespace(Pair),
    RawBytes(Pair),
}

impl Problem<'_> {
    /// Classifies the difference between two logical types. Only more digits are harmless.
    pub(super) fn of_logical_types(pair: Pair, reader: &Type, writer: &Type) -> Option<Self> {
        match (reader.logical, writer.logical) {
            (Some(Logical::Decimal(r)), Some(Logical::Decimal(w))) if r.scale != w.scale => {
                Some(Self::Scale(pair, r, w))
            }
            (Some(Logical::Decimal(r)), Some(Logical::Decimal(w))) => {
                (r.precision < w.precision).then_some(Self::Precision(pair))
            }
            (Some(Logical::Temporal(r)), Some(Logical::Temporal(w))) if r.clock == w.clock => {
                Some(Self::TimeUnit(pair))
            }
            _ => Some(Self::LogicalType(pair)),
        }
    }

    pub(super) fn severity(self) -> FindingSeverity {
        self.code_and_severity().1
    }

    /// The errors have the names of Java's `SchemaIncompatibilityType`, except the last.
    fn code_and_severity(self) -> (&'static str, FindingSeverity) {
        use FindingSeverity::{Error, Warning};
        match self {
            Self::Type(..) => ("TYPE_MISMATCH", Error),
            Self::Name(..) => ("NAME_MISMATCH", Error),
            Self::Size(..) => ("FIXED_SIZE_MISMATCH", Error),
            Self::Branches(..) => ("MISSING_UNION_BRANCH", Error),
            Self::Symbols(..) => ("MISSING_ENUM_SYMBOLS", Error),
            Self::NoDefault(..) => ("READER_FIELD_MISSING_DEFAULT_VALUE", Error),
            Self::Alias(..) => ("AMBIGUOUS_FIELD_ALIAS", Error),
            Self::SymbolsAsDefault(..) => ("ENUM_SYMBOLS_READ_AS_DEFAULT", Warning),
            Self::Renamed(..) => ("FIELD_POSSIBLY_RENAMED", Warning),
            Self::UnusableDefault(..) => ("UNUSABLE_DEFAULT", Warning),
            Self::UnionDefault(..) => ("UNION_DEFAULT_NOT_FIRST", Warning),
            Self::Scale(..) => ("DECIMAL_SCALE_CHANGED", Warning),
            Self::Precision(..) => ("DECIMAL_PRECISION_NARROWED", Warning),
            Self::TimeUnit(..) => ("TIME_UNIT_CHANGED", Warning),
            Self::LogicalType(..) => ("LOGICAL_TYPE_CHANGED", Warning),
            Self::LossyPromotion(..) => ("LOSSY_PROMOTION", Warning),
            Self::Namespace(..) => ("NAMESPACE_CHANGED", Warning),
            Self::RawBytes(..) => ("RAW_BYTES_CHANGED", Warning),
        }
    }
}

/// A field or the outermost type, printed as `Order.tags[]` for the items of `Order.tags`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'a> {
    owner: &'a str,
    field: Option<&'a str>,
    collections: usize,
}

impl<'a> Place<'a> {
    pub(super) fn root(root: &'a Type) -> Self {
        Self {
            owner: if root.named.is_some() { root.short_name() } else { "schema" },
            field: None,
            collections: 0,
        }
    }

    pub(super) fn field(record: &'a str, field: &'a Field) -> Self {
        Self { owner: record, field: Some(&field.name), collections: 0 }
    }

    pub(super) fn inner(self) -> Self {
        Self { collections: self.collections + 1, ..self }
    }

    fn path(self) -> String {
        let field = self.field.map(|name| format!(".{name}")).unwrap_or_default();
        format!("{}{field}{}", self.owner, "[]".repeat(self.collections))
    }
}

/// The two schemas of a comparison.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change<'a> {
    pub(super) reader: &'a Types,
    pub(super) writer: &'a Types,
    pub(super) direction: Direction,
}

/// The reader's form, the writer's form, the reason and the fix.
type Texts = (Option<String>, Option<String>, String, String);

impl Change<'_> {
    pub(super) fn old_and_new<T>(self, reader: T, writer: T) -> (T, T) {
        if self.is_backward() { (writer, reader) } else { (reader, writer) }
    }

    fn is_backward(self) -> bool {
        self.direction == Direction::Backward
    }

    /// Returns the words for the age of the reader and of the writer.
    fn ages(self) -> (&'static str, &'static str) {
        if self.is_backward() { ("new", "old") } else { ("old", "new") }
    }

    pub(super) fn finding(self, problem: Problem<'_>, place: Place<'_>) -> SchemaFinding {
        let (reader, writer, reason, fix) = match problem {
            Problem::Name(pair) => self.name(pair),
            Problem::Size(reader, writer) => self.size(reader, writer),
            Problem::Branches(pair, missing) => self.branches(pair, missing),
            Problem::Symbols(pair, missing) => self.symbols(pair, missing),
            Problem::NoDefault(field, twin) => self.no_default(field, twin),
            Problem::Alias(field, other) => self.alias(field, other),
            Problem::SymbolsAsDefault(missing, default) => self.symbols_as_default(missing, default),
            Problem::Renamed(field, twin) => self.renamed(field, twin),
            Problem::UnusableDefault(field) => self.unusable_default(field),
            Problem::UnionDefault(branch) => self.union_default(branch),
            Problem::Namespace(pair) => self.namespace(pair),
            Problem::Type(pair)
            | Problem::Scale(pair, ..)
            | Problem::Precision(pair)
            | Problem::TimeUnit(pair)
            | Problem::LogicalType(pair)
            | Problem::LossyPromotion(pair)
            | Problem::RawBytes(pair) => self.changed_type(problem, pair, place),
        };
        let (code, severity) = problem.code_and_severity();
        let (old, new) = self.old_and_new(reader, writer);
        SchemaFinding { severity, code: code.to_owned(), path: place.path(), old, new, reason, fix }
    }

    fn changed_type(self, problem: Problem<'_>, pair: Pair, place: Place<'_>) -> Texts {
        let reader = self.reader.get(pair.0);
        let writer = self.writer.get(pair.1);
        let mut read = self.reader.describe(pair.0);
        let mut written = self.writer.describe(pair.1);
        if read == written {
            read = format!("{} {read}", reader.kind.name());
            written = format!("{} {written}", writer.kind.name());
        }
        let (consumers, records) = self.ages();
        let reason = match (problem, reader.logical, writer.logical) {
            (Problem::Type(_), ..) => {
                format!("{consumers} consumers cannot read {written} in {records} records as {read}")
            }
            (Problem::Scale(_, r, w), ..) if r.has_text() && w.has_text() => {
                format!("{} would be read as {}", w.with_point("1990"), r.with_point("1990"))
            }
            (Problem::Precision(_), ..) => {
                format!("{records} records can have more digits than {consumers} consumers accept")
            }
            (Problem::TimeUnit(_), Some(Logical::Temporal(r)), Some(Logical::Temporal(w))) => {
                let misread =
                    r.format(w.example()).unwrap_or_else(|| "a time that is out of range".to_owned());
                format!("{} would be read as {misread}", w.format(w.example()).unwrap_or_default())
            }
            (Problem::LossyPromotion(_), ..) if matches!(reader.kind, Kind::String) => {
                format!("{consumers} consumers fail or lose data if the bytes are not valid UTF-8")
            }
            (Problem::LossyPromotion(_), ..) => format!("{consumers} consumers round large numbers"),
            (Problem::RawBytes(_), ..) => {
                "records of the schema \"bytes\" have no length, so other schemas do not match them"
                    .to_owned()
            }
            _ => format!("{consumers} consumers read {written} as {read}, without a conversion"),
        };
        let (old, new) = self.old_and_new(&read, &written);
        let fix = match place.field {
            Some(_) => format!("keep the type {old}, and add a field with a default for {new}"),
            None => format!("keep the type {old}, or use a new subject for {new}"),
        };
        (Some(read), Some(written), reason, fix)
    }

    /// Returns the reader's and the writer's full name, and the fix for their difference.
    fn names(self, pair: Pair) -> (String, String, String) {
        let reader = self.reader.get(pair.0);
        let writer = self.writer.get(pair.1);
        let (old, new) = self.old_and_new(reader.full_name(), writer.full_name());
        let fix = match self.is_backward() && can_be_alias(writer, reader) {
            true => format!("add \"aliases\": [\"{old}\"] to {new}"),
            false => format!("keep the name {old}"),
        };
        (reader.full_name().to_owned(), writer.full_name().to_owned(), fix)
    }

    fn name(self, pair: Pair) -> Texts {
        let (read, written, fix) = self.names(pair);
        let reason = format!("{} consumers do not know the name {written}", self.ages().0);
        (Some(read), Some(written), reason, fix)
    }

    fn namespace(self, pair: Pair) -> Texts {
        let (read, written, fix) = self.names(pair);
        let reason =
            "some libraries need the full name to find a branch or to use the aliases of fields".to_owned();
        (Some(read), Some(written), reason, fix)
    }

    fn size(self, reader: usize, writer: usize) -> Texts {
        let (consumers, records) = self.ages();
        let reason =
            format!("{records} records have {writer} bytes, but {consumers} consumers read {reader}");
        let fix = format!("keep \"size\": {}", self.old_and_new(reader, writer).0);
        (Some(format!("fixed({reader})")), Some(format!("fixed({writer})")), reason, fix)
    }

    fn branches(self, pair: Pair, missing: &[TypeId]) -> Texts {
        let read = self.reader.describe(pair.0);
        let written = self.writer.describe(pair.1);
        let names = list(missing.iter().map(|&id| self.writer.get(id).full_name()));
        let (consumers, records) = self.ages();
        let reason =
            format!("{records} records can have {names}, for which {consumers} consumers have no branch");
        let fix = match (self.is_backward(), missing) {
            (true, &[only]) if self.writer.get(only).full_name().contains('.') => {
                format!(
                    "add {names} to the union; if you renamed it, add \"aliases\": [\"{names}\"] to the new type"
                )
            }
            (true, _) => format!("add {names} to the union"),
            (false, &[only]) if only == pair.1 => format!("keep the type {read}"),
            (false, _) => format!("remove {names} from the union"),
        };
        (Some(read), Some(written), reason, fix)
    }

    fn symbols(self, pair: Pair, missing: &[&str]) -> Texts {
        let names = list(missing.iter().copied());
        let reader = self.reader.get(pair.0);
        let (consumers, records) = self.ages();
        let reason = format!("{records} records can have {names}, which {consumers} consumers do not know");
        let name = self.old_and_new(reader, self.writer.get(pair.1)).1.short_name();
        let fix = match (self.is_backward(), example(self.reader, pair.0)) {
            (true, Some(first)) => format!("keep {names}, or add \"default\": {first} to the enum {name}"),
            (true, None) => format!("keep {names}"),
            (false, _) => format!(
                "remove {names}; to add symbols, first register a version in which {name} has a \"default\""
            ),
        };
        (None, Some(format!("symbols {names}")), reason, fix)
    }

    fn symbols_as_default(self, missing: &[&str], default: &str) -> Texts {
        let names = list(missing.iter().copied());
        let reason = format!("{} consumers read {names} as {default}", self.ages().0);
        let verb = if self.is_backward() { "keep" } else { "remove" };
        (
            None,
            Some(format!("symbols {names}")),
            reason,
            format!("if they must know the difference, {verb} {names}"),
        )
    }

    fn no_default(self, field: &Field, twin: Option<&Field>) -> Texts {
        let name = &field.name;
        let described = self.reader.describe(field.type_id);
        let reason = format!("the field has no default, and {} records do not have it", self.ages().1);
        if !self.is_backward() {
            let fix = format!(
                "keep the field {name}; to remove it, first register a version in which it has a default"
            );
            return (Some(described), None, reason, fix);
        }
        let field_type = self.reader.get(field.type_id);
        let optional = match &field_type.kind {
            Kind::Union(union) if union.branch(self.reader, "null").is_some() => {
                "make \"null\" the first branch and add \"default\": null".to_owned()
            }
            Kind::Union(_) => "add \"null\" as the first branch, with \"default\": null".to_owned(),
            _ if field_type.named.is_none() && described == field_type.full_name() => {
                format!("use the type [\"null\", \"{described}\"] with \"default\": null")
            }
            _ => format!("use a union of \"null\" and {described} with \"default\": null"),
        };
        let mut fix = match example(self.reader, field.type_id) {
            Some(Value::Null) => "add \"default\": null".to_owned(),
            Some(value) => format!("add \"default\": {value}, or {optional}"),
            None => optional,
        };
        if let Some(Field { name: old, .. }) = twin {
            fix = format!("if it is the new name of {old}, add \"aliases\": [\"{old}\"]; otherwise {fix}");
        }
        (Some(described), None, reason, fix)
    }

    fn alias(self, field: &Field, other: &Field) -> Texts {
        let name = &field.name;
        let alias = &other.name;
        let reason =
            format!("the name and the aliases of {name} match the fields of {} records twice", self.ages().1);
        let fix = match self.is_backward() {
            true => format!("remove \"{alias}\" from the aliases of {name}"),
            false => format!("remove or rename the field {alias}"),
        };
        (None, None, reason, fix)
    }

    fn renamed(self, field: &Field, twin: &Field) -> Texts {
        let read = &field.name;
        let written = &twin.name;
        let reason = format!("{} consumers ignore {written}, and use the default for {read}", self.ages().0);
        let fix = match self.is_backward() {
            true => format!("if {read} is the new name of {written}, add \"aliases\": [\"{written}\"]"),
            false => format!("if {written} is the new name of {read}, keep the name {read}"),
        };
        (Some(read.clone()), Some(written.clone()), reason, fix)
    }

    fn unusable_default(self, field: &Field) -> Texts {
        let described = self.reader.describe(field.type_id);
        let default = field.default.as_ref().map(Value::summary).unwrap_or_default();
        let (consumers, records) = self.ages();
        let reason = format!(
            "{consumers} consumers can fail on {records} records: {default} is not a valid {described}"
        );
        let fix = match (self.is_backward(), example(self.reader, field.type_id)) {
            (true, Some(value)) => format!("use a valid default, such as {value}"),
            (true, None) => format!("use a default that is a valid {described}"),
            (false, _) => format!("keep the field {}", field.name),
        };
        (Some(described), None, reason, fix)
    }

    fn union_default(self, branch: TypeId) -> Texts {
        let types = self.old_and_new(self.reader, self.writer).1;
        let reason = "the default does not match the first branch, which many libraries require".to_owned();
        let fix = format!("make {} the first branch of the union", quoted(types.get(branch).full_name()));
        (None, None, reason, fix)
    }
}

/// Returns a valid default for a type, if a short one exists.
fn example(types: &Types, id: TypeId) -> Option<Value> {
    let of = types.get(id);
    Some(match &of.kind {
        Kind::Null => Value::Null,
        Kind::Boolean => Value::Bool(false),
        Kind::Int | Kind::Long | Kind::Float | Kind::Double => Value::Integer(0),
        Kind::Bytes if of.logical.is_some() => "\0".into(),
        Kind::String if of.logical.is_some() => Value::String(uuid::Uuid::nil().to_string()),
        Kind::Bytes | Kind::String => "".into(),
        &Kind::Fixed(size) if size <= EXAMPLE_BYTES_MAX => Value::String("\0".repeat(size)),
        Kind::Enum(it) => it.default.as_ref().or_else(|| it.symbols.first())?.as_str().into(),
        Kind::Array(_) => Value::Array(Vec::new()),
        Kind::Map(_) => Value::Object(Vec::new()),
        Kind::Union(union) => example(types, *union.branches.first()?)?,
        Kind::Fixed(_) | Kind::Record(_) | Kind::Undefined => return None,
    })
}
