package model

import "context"

// StagingPort holds the events that wait to enter a log on PostgreSQL. The type stagingStore of package eventlog implements it.
type StagingPort interface {
	// Stage adds an event to the transaction of ctx. The event takes its place among the staged events at the commit.
	Stage(ctx context.Context, e *Event) error
	// MoveToLog moves up to limit staged events of the topics into the log, oldest first and in one transaction, and returns their
	// number. It moves none while another node is moving events. committed is called for each event after the commit.
	// An event that cannot be moved holds back only its key, so the number counts even with an error.
	MoveToLog(ctx context.Context, topics []string, limit int, subscribers func(*Event) []string, committed func(*Event, []Delivery)) (int, error)
	// Stuck returns the staged events that this node could not move, with the reasons.
	Stuck() []Entry
	// Found is signaled after the commit of Stage, and when PollPort.Heartbeat or PollPort.LastID has seen a staged event.
	Found() <-chan struct{}
}

// StagedPrefix and a topic form the Backlog.Subscriber under which a log counts the staged events of that topic.
const StagedPrefix = "staged:"
