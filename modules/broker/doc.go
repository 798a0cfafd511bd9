// Package broker connects a program's events to brokers and webhooks. An outlet sends public topics to a broker, and an inlet announces a
// broker's messages as events of a module. Both are named in the configuration. docs/brokers.md shows how.
//
// A program lists the kinds of brokers that it can use, and links only their clients:
//
//	cmd.Program{Modules: all, Brokers: []broker.Kind{kafka.Kind(), webhook.Kind()}}
//
// The packages kafka, rabbitmq, eventbridge and webhook below this one each have a Kind. [Watermill] makes one from any watermill
// Publisher or Subscriber. To write a Kind from scratch, implement [Target] or [Source].
package broker
