"""Event targets on Kafka, AMQP, NATS and MQTT. A client library loads at its first use."""
