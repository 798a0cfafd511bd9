package eventstest

import (
	"context"
	"testing"

	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
)

// Setup opens the databases under test.
type Setup struct {
	// Store opens or creates the store of a module in a directory. It stays open until Close or the end of the test.
	Store func(t *testing.T, dir, module string) Store
}

// Store is a module's database, with some helpers for the tests.
type Store interface {
	Ports() *model.Ports
	// Update runs fn in a transaction.
	Update(ctx context.Context, fn func(context.Context) error) error
	// Image copies the store's files into another directory, as a crash at this moment would leave them. Nothing is written meanwhile.
	Image(t *testing.T, dir string)
	Close(t *testing.T)
}

// OneInstance is a publisher that reaches only this process. It lists an instance of every subscriber, even of one that does not run.
type OneInstance struct{ *bus.Local }

// Instances returns the instance of this process.
func (OneInstance) Instances(string) []string { return []string{model.DefaultInstance} }

// NoCluster is the transport of a node that reaches no other.
type NoCluster struct{}

// Instances returns nil.
func (NoCluster) Instances(string) []string { return nil }

// Send fails.
func (NoCluster) Send(context.Context, string, string, []byte, func([]byte) error) error {
	return bus.ErrNobody
}
