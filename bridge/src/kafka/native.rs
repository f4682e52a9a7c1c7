//! Direct calls into librdkafka, for features that the crate `rdkafka` lacks.

#![expect(unsafe_code, reason = "the crate `rdkafka` has no safe form of these calls")]

use std::{
    collections::BTreeMap,
    ffi::{CStr, CString},
    ptr, slice,
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use rdkafka::{
    ClientContext, bindings as c,
    client::Client,
    error::{IsError as _, RDKafkaErrorCode},
    message::BorrowedMessage,
    types::RDKafkaRespErr,
};

use super::{Header, TIMEOUT};

/// An object of librdkafka, with the function that frees it.
struct OwnedPtr<T>(*mut T, unsafe extern "C" fn(*mut T));

impl<T> Drop for OwnedPtr<T> {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: nothing else owns the object, and the function is the destructor of its type.
            unsafe { self.1(self.0) }
        }
    }
}

fn check(code: RDKafkaRespErr) -> Result<(), RDKafkaErrorCode> {
    if code.is_error() { Err(code.into()) } else { Ok(()) }
}

/// Asks a broker for the id of a topic, as Kafka's tools print it. Brokers before Kafka 2.8 have none.
pub(super) fn topic_id<C: ClientContext>(
    client: &Client<C>,
    broker: i32,
    topic: &str,
) -> Result<Option<String>, RDKafkaErrorCode> {
    let name = CString::new(topic).map_err(|_| RDKafkaErrorCode::InvalidTopic)?;
    let (client, millis) = (client.native_ptr(), TIMEOUT.as_millis() as i32);
    let (mut names, mut errstr) = ([name.as_ptr()], [0; 256]);
    // SAFETY: the client is borrowed for the whole call, and each array goes with its length. The request copies its
    // arguments. The description and its id belong to the event, which lives to the end of the block.
    let halves = unsafe {
        let queue = OwnedPtr(c::rd_kafka_queue_new(client), c::rd_kafka_queue_destroy);
        let topics = c::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), names.len());
        let topics = OwnedPtr(topics, c::rd_kafka_TopicCollection_destroy);
        let options = c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS);
        let options = OwnedPtr(options, c::rd_kafka_AdminOptions_destroy);
        check(c::rd_kafka_AdminOptions_set_request_timeout(options.0, millis, errstr.as_mut_ptr(), errstr.len()))?;
        check(c::rd_kafka_AdminOptions_set_broker(options.0, broker, errstr.as_mut_ptr(), errstr.len()))?;
        c::rd_kafka_DescribeTopics(client, topics.0, options.0, queue.0);

        let event = OwnedPtr(c::rd_kafka_queue_poll(queue.0, 2 * millis), c::rd_kafka_event_destroy);
        let result = c::rd_kafka_event_DescribeTopics_result(event.0);
        if result.is_null() {
            return Err(RDKafkaErrorCode::OperationTimedOut);
        }
        check(c::rd_kafka_event_error(event.0))?;
        let mut count = 0;
        let descriptions = c::rd_kafka_DescribeTopics_result_topics(result, &raw mut count);
        if count == 0 {
            return Err(RDKafkaErrorCode::UnknownTopicOrPartition);
        }
        check(c::rd_kafka_error_code(c::rd_kafka_TopicDescription_error(*descriptions)))?;
        let id = c::rd_kafka_TopicDescription_topic_id(*descriptions);
        [c::rd_kafka_Uuid_most_significant_bits(id), c::rd_kafka_Uuid_least_significant_bits(id)]
    };
    Ok((halves != [0, 0]).then(|| URL_SAFE_NO_PAD.encode(halves.map(i64::to_be_bytes).concat())))
}

/// Asks a broker for a topic's settings. The safe function in `rdkafka` mistakes denied access for an empty result.
pub(super) fn topic_settings<C: ClientContext>(
    client: &Client<C>,
    broker: i32,
    topic: &str,
) -> Result<BTreeMap<String, String>, RDKafkaErrorCode> {
    let name = CString::new(topic).map_err(|_| RDKafkaErrorCode::InvalidTopic)?;
    let (client, millis) = (client.native_ptr(), TIMEOUT.as_millis() as i32);
    let (mut settings, mut errstr) = (BTreeMap::new(), [0; 256]);
    // SAFETY: the client is borrowed for the whole call, and each array goes with its length. The request copies its
    // arguments. The entries and their texts, which end with a zero, belong to the event, which lives to the end of the block.
    unsafe {
        let queue = OwnedPtr(c::rd_kafka_queue_new(client), c::rd_kafka_queue_destroy);
        let query = c::rd_kafka_ConfigResource_new(c::rd_kafka_ResourceType_t::RD_KAFKA_RESOURCE_TOPIC, name.as_ptr());
        if query.is_null() {
            return Err(RDKafkaErrorCode::InvalidTopic);
        }
        let mut query = OwnedPtr(query, c::rd_kafka_ConfigResource_destroy);
        let options = c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
        let options = OwnedPtr(options, c::rd_kafka_AdminOptions_destroy);
        check(c::rd_kafka_AdminOptions_set_request_timeout(options.0, millis, errstr.as_mut_ptr(), errstr.len()))?;
        check(c::rd_kafka_AdminOptions_set_broker(options.0, broker, errstr.as_mut_ptr(), errstr.len()))?;
        c::rd_kafka_DescribeConfigs(client, &raw mut query.0, 1, options.0, queue.0);

        let event = OwnedPtr(c::rd_kafka_queue_poll(queue.0, 2 * millis), c::rd_kafka_event_destroy);
        let result = c::rd_kafka_event_DescribeConfigs_result(event.0);
        if result.is_null() {
            return Err(RDKafkaErrorCode::OperationTimedOut);
        }
        check(c::rd_kafka_event_error(event.0))?;
        let mut count = 0;
        let resources = c::rd_kafka_DescribeConfigs_result_resources(result, &raw mut count);
        if count == 0 {
            return Err(RDKafkaErrorCode::UnknownTopicOrPartition);
        }
        check(c::rd_kafka_ConfigResource_error(*resources))?;
        let entries = c::rd_kafka_ConfigResource_configs(*resources, &raw mut count);
        for index in 0..count {
            let entry = *entries.add(index);
            let (name, value) = (c::rd_kafka_ConfigEntry_name(entry), c::rd_kafka_ConfigEntry_value(entry));
            if !value.is_null() {
                let [name, value] = [name, value].map(|text| CStr::from_ptr(text).to_string_lossy().into_owned());
                settings.insert(name, value);
            }
        }
    }
    Ok(settings)
}

/// The partition that librdkafka's partitioner of this name chooses for a key that is not empty.
pub(super) fn partition_of(key: &[u8], partitioner: &str, partitions: i32) -> i32 {
    let choose = match partitioner.trim_end_matches("_random") {
        "consistent" => c::rd_kafka_msg_partitioner_consistent,
        "fnv1a" => c::rd_kafka_msg_partitioner_fnv1a,
        _ => c::rd_kafka_msg_partitioner_murmur2,
    };
    // SAFETY: these three read only the key, which goes with its length, and divide by a count that is positive.
    unsafe { choose(ptr::null(), key.as_ptr().cast(), key.len(), partitions.max(1), ptr::null_mut(), ptr::null_mut()) }
}

/// The headers of a record. The safe function panics at a name that is not UTF-8, which any producer can write.
pub(super) fn headers(message: &BorrowedMessage<'_>) -> Vec<Header> {
    let (mut list, mut headers) = (ptr::null_mut(), Vec::new());
    // SAFETY: the list, its names and its values belong to the message, which is borrowed until all are copied. A name ends
    // with a zero, and a value that is not null has `size` bytes.
    unsafe {
        if c::rd_kafka_message_headers(message.ptr(), &raw mut list).is_error() {
            return headers;
        }
        let (mut name, mut value, mut size) = (ptr::null(), ptr::null(), 0);
        while !c::rd_kafka_header_get_all(list, headers.len(), &raw mut name, &raw mut value, &raw mut size).is_error()
        {
            headers.push(Header {
                name: CStr::from_ptr(name).to_string_lossy().into_owned(),
                value: (!value.is_null()).then(|| slice::from_raw_parts(value.cast::<u8>(), size).to_vec()),
            });
        }
    }
    headers
}
