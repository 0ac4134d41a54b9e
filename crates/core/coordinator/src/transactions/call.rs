//! The enums [`Request`] and [`Reply`], and the trait [`Call`] that maps each request to its reply.

use common::calls;

use super::{
    AbortTransaction, AbortTransactionReply, AddPartitionsToTxn, AddPartitionsToTxnReply, AddProducerIds,
    CompleteMarkers, DescribeTransaction, DescribeTransactionReply, EndTxn, EndTxnReply, InitProducerId,
    InitProducerIdReply, ListTransactions, ListTransactionsReply, VerifyPartitions, VerifyPartitionsReply,
};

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
