// Package broker tests outlets, which send events to a broker, and inlets, which receive events from one. It covers Kafka, RabbitMQ,
// EventBridge, webhooks, and NATS through Watermill. The tests start all servers themselves, on loopback. EventBridge is a mock. Kafka is
// franz-go's kfake, except in the benchmarks and in the deep tests whose names begin with TestApacheKafka or TestDebezium.
//
// The files that are named after a broker mostly test its client without a node. delivery_guarantees_test.go, crash_test.go and
// bench_test.go run real nodes against all built-in brokers; fixture_test.go sets them up.
//
// Run `go test` in this folder. It needs rabbitmq-server, nats-server, kcat and PostgreSQL. A test whose program is missing is
// skipped, or fails if CI is set. HOLON_TEST_DEEP=1 adds the deep tests. They need Java 17 and Maven, which fetches the versions of Kafka
// and Debezium that testdata/java/pom.xml names. HOLON_TEST_LONG=1 adds the slowest tests, and `go test -run '^$' -bench . -timeout 1h`
// runs the benchmarks.
package broker
