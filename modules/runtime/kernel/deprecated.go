package kernel

import (
	"context"

	"holon/modules/storage"
)

// Deprecated: Use [Host.ClaimHomes].
//
//go:fix inline
func (h *Host) SettleStores(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error {
	return h.ClaimHomes(ctx, claimHome)
}

// Deprecated: Use [StatusTable.AllWithFaults].
//
//go:fix inline
func (t *StatusTable) Look(ctx context.Context) []ModuleStatus { return t.AllWithFaults(ctx) }

// Deprecated: Use [StatusTable.SetLeavingFunc].
//
//go:fix inline
func (t *StatusTable) LeavingBy(isLeaving func() bool) { t.SetLeavingFunc(isLeaving) }

// Deprecated: Use [StatusTable.SetAwaitedFunc].
//
//go:fix inline
func (t *StatusTable) AwaitedBy(waitingFor func() string) { t.SetAwaitedFunc(waitingFor) }

// Deprecated: Use [Host.StartConsumers].
//
//go:fix inline
func (h *Host) StartRouters(ctx context.Context) error { return h.StartConsumers(ctx) }

// Deprecated: Use [Host.StopConsumers].
//
//go:fix inline
func (h *Host) StopRouters() { h.StopConsumers() }

// Deprecated: Use [Host.StoreOpenProgress].
//
//go:fix inline
func (h *Host) Opening() (module, progress string) { return h.StoreOpenProgress() }
