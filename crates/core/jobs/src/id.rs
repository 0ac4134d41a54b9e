//! The identifier of a job.

common::string_id!(
    /// The id of a job, or the name of a schedule. It is unique within its queue.
    JobId
);
