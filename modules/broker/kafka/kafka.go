// Package kafka sends events to Kafka topics and reads messages from them. docs/brokers/kafka.md lists the settings.
package kafka

import (
	"time"

	"holon/configs"
	"holon/modules/broker"
)

// Kind returns the broker named kafka, for outlets and inlets.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "kafka",
		Target: func() broker.Target {
			return &target{Mode: broker.Binary, Compression: "none", MaxBytes: configs.MiB}
		},
		Source: func() broker.Source {
			return &source{Start: earliest, SessionTimeout: 10 * time.Second}
		},
	}
}
