//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use access::Operation;
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, alter_configs,
        describe_configs::DescribeConfigsResult, incremental_alter_configs,
    },
};

use super::{Guard, Guarded, Verdict};

/// Kafka's codes for topic and group config resources. All other types use the cluster's
/// permissions.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;

/// The error message for a refused resource.
const MESSAGE: &str = "missing permission for these settings";

/// Returns the error if the client may not perform `operation` on the settings of a resource.
fn denied(guard: &Guard<'_>, operation: Operation, resource_type: i8, name: &str) -> Option<ErrorCode> {
    let (is_allowed, code) = match resource_type {
        TOPIC => (guard.topic(operation, name), ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        GROUP => (guard.group(operation, name), ErrorCode::GROUP_AUTHORIZATION_FAILED),
        _ => (guard.cluster(operation), ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
    };
    (!is_allowed).then_some(code)
}

impl Guarded for DescribeConfigsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let mut refused = Vec::new();
        self.resources.retain(|resource| {
            let resource_type = resource.resource_type;
            let name = &resource.resource_name;
            let code = denied(guard, Operation::DescribeConfigs, resource_type, name);
            refused.extend(code.map(|error_code| DescribeConfigsResult {
                error_code,
                error_message: Some(MESSAGE.to_owned()),
                resource_type,
                resource_name: name.clone(),
                configs: Vec::new(),
            }));
            code.is_none()
        });
        Verdict::Allowed(self, Box::new(|response, _| response.results.extend(refused)))
    }
}

/// Both APIs have the same fields, but different types.
macro_rules! alter_requests {
    ($($request:ident, $module:ident;)+) => {$(
        impl Guarded for $request {
            fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
                let mut refused = Vec::new();
                self.resources.retain(|resource| {
                    let resource_type = resource.resource_type;
                    let name = &resource.resource_name;
                    let code = denied(guard, Operation::AlterConfigs, resource_type, name).or_else(|| {
                        let permissions = guard.permissions();
                        let mut configs = resource.configs.iter().filter(|_| resource_type == GROUP);
                        let is_denied = configs.any(|config| {
                            permissions.require_group_config(&config.name, config.value.as_deref()).is_err()
                        });
                        is_denied.then_some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
                    });
                    refused.extend(code.map(|error_code| $module::AlterConfigsResourceResponse {
                        error_code,
                        error_message: Some(MESSAGE.to_owned()),
                        resource_type,
                        resource_name: name.clone(),
                    }));
                    code.is_none()
                });
                Verdict::Allowed(self, Box::new(|response, _| response.responses.extend(refused)))
            }
        }
    )+};
}

alter_requests! {
    AlterConfigsRequest, alter_configs;
    IncrementalAlterConfigsRequest, incremental_alter_configs;
}
