//! Visits the options of all declarations in a file that is not linked yet.

use prost_reflect::prost_types::{
    self as types, DescriptorProto, EnumDescriptorProto, FileDescriptorProto, UninterpretedOption,
};

/// The options of any declaration.
pub(super) trait Options {
    fn uninterpreted(&mut self) -> &mut [UninterpretedOption];
    fn remove(&mut self);
}

macro_rules! impl_options {
    ($($name:ident)+) => {
        $(impl Options for Option<types::$name> {
            fn uninterpreted(&mut self) -> &mut [UninterpretedOption] {
                self.as_mut().map_or(&mut [], |options| &mut options.uninterpreted_option)
            }

            fn remove(&mut self) {
                *self = None;
            }
        })+

        /// Whether `prost-reflect` interprets options with the message of this name.
        pub(super) fn is_options_message(full_name: &str) -> bool {
            matches!(full_name.strip_prefix("google.protobuf."), Some($(stringify!($name))|+))
        }
    };
}

impl_options!(
    FileOptions MessageOptions FieldOptions OneofOptions ExtensionRangeOptions EnumOptions EnumValueOptions
    ServiceOptions MethodOptions
);

pub(super) fn visit_options(file: &mut FileDescriptorProto, visit: &mut dyn FnMut(&mut dyn Options)) {
    visit(&mut file.options);
    file.extension.iter_mut().for_each(|field| visit(&mut field.options));
    for service in &mut file.service {
        visit(&mut service.options);
        service.method.iter_mut().for_each(|method| visit(&mut method.options));
    }
    visit_types(&mut file.message_type, &mut file.enum_type, visit);
}

fn visit_types(
    messages: &mut [DescriptorProto],
    enums: &mut [EnumDescriptorProto],
    visit: &mut dyn FnMut(&mut dyn Options),
) {
    for it in enums {
        visit(&mut it.options);
        it.value.iter_mut().for_each(|value| visit(&mut value.options));
    }
    for it in messages {
        visit(&mut it.options);
        it.field.iter_mut().chain(&mut it.extension).for_each(|field| visit(&mut field.options));
        it.oneof_decl.iter_mut().for_each(|oneof| visit(&mut oneof.options));
        it.extension_range.iter_mut().for_each(|range| visit(&mut range.options));
        visit_types(&mut it.nested_type, &mut it.enum_type, visit);
    }
}
