//! The enums [`Request`] and [`Reply`], and the trait [`Call`] that maps each request to its reply.

use super::{
    AbortTransaction, AbortTransactionReply, AddPartitionsToTxn, AddPartitionsToTxnReply, AddProducerIds,
    CompleteMarkers, DescribeTransaction, DescribeTransactionReply, EndTxn, EndTxnReply, InitProducerId,
    InitProducerIdReply, ListTransactions, ListTransactionsReply, VerifyPartitions, VerifyPartitionsReply,
};
use crate::calls::calls;

calls! {
    InitProducerId => InitProducerIdReply,
    AddPartitionsToTxn => AddPartitionsToTxnReply,
    VerifyPartitions => VerifyPartitionsReply,
    EndTxn => EndTxnReply,
    CompleteMarkers => (),
    AbortTransaction => AbortTransactionReply,
    DescribeTransaction => DescribeTransactionReply,
    ListTransactions => ListTransactionsReply,
    AddProducerIds => (),
}
