//! The bridge between the bus and Kafka.
