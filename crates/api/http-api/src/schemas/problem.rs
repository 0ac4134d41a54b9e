//! Reports a [`Problem`] as an error of the registry.

use registry::{RegistryCode, RegistryError};

use crate::Problem;

impl From<Problem> for RegistryError {
    fn from(problem: Problem) -> Self {
        let code = match problem.status {
            403 => RegistryCode::DENIED,
            413 => RegistryCode::TOO_LARGE,
            503 | 504 => RegistryCode::UNAVAILABLE,
            status => RegistryCode(status.into()),
        };
        Self::new(code, problem.detail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorCode;

    #[test]
    fn problems_get_the_codes_of_the_registry() {
        let code = |code| RegistryError::from(Problem::new(code, "")).code.0;
        assert_eq!(code(ErrorCode::NotAuthenticated), 401);
        assert_eq!(code(ErrorCode::CrossSite), 40301);
        assert_eq!(code(ErrorCode::PayloadTooLarge), 42209);
        assert_eq!(code(ErrorCode::QuotaExceeded), 429);
        assert_eq!(code(ErrorCode::CommitUnknown), 50003);
    }
}
