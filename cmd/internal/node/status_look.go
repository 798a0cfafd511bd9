package node

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"syscall"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/configs"
	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/events"
)

// status looks at everything. Of a disk that does not answer it asks nothing more: whoever looks wants an answer most then.
func (n *node) status(ctx context.Context) admin.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	faults := n.readiness(ctx)
	out := admin.NodeStatus{
		Node: n.in.Node.Name, Version: n.in.Node.Version, Boot: n.in.Node.Boot,
		Uptime: time.Since(n.started).Round(time.Second).String(), Ready: len(faults) == 0, Faults: inWords(faults), Draining: n.drains.since(),
		Addresses: n.in.Node.Ports.All(), DataDir: n.in.Node.DataDir, Config: n.in.Settings.File, Log: n.in.Level.State(),
		Traces: n.in.Traces.Where, Process: n.process(), Backup: n.backups.last.Load(), BackupFault: n.backups.fault.Load(),
	}
	if !out.Ready && !n.sendsAway() {
		out.WaitsFor = n.awaited()
	}
	out.Trust = n.in.Credentials.Status(n.in.Settings.Config.InsecureNetwork)
	out.TokenWarnings = n.renewer.TokenWarnings()
	if n.in.API != nil {
		out.Limits = settings.LimitsOf(n.limits, n.in.Settings)
	}
	if n.in.Routes != nil {
		s := n.in.Routes.Status()
		for i, c := range s.Certificates {
			s.Certificates[i].Fault = configs.HideSecrets(c.Fault) // it names the URL of the issuer
		}
		out.Gateway = &s
	}
	if n.in.Registry != nil {
		s := n.in.Registry.State()
		out.Registry = &s
	}
	office := n.in.Host.Events()
	lines, disks := office.Lines(), office.Disks()
	out.Events, out.EventsFault = n.waiting(ctx, faults)
	disks = slices.DeleteFunc(disks, func(d events.DiskState) bool { return d.Elsewhere })
	if len(disks) > 0 && disks[0].Free+disks[0].Need > 0 { // one data dir, one disk, at which somebody has looked
		out.Disk = &admin.DiskStatus{Free: disks[0].Free, MinFree: disks[0].MinFree, Low: disks[0].Low, Since: disks[0].Since}
	}
	if jump := office.ClockJump(); jump.By != 0 {
		out.ClockJump = jump.By.Round(time.Second).String()
	}
	schedules, later := n.comes(ctx, faults)
	for _, s := range n.in.Board.All() {
		m := admin.ModuleStatus{Name: s.Module, State: s.State, Since: s.Since, Why: whyUnwell(s.Module, faults, lines, disks, &out)}
		m.Well = len(m.Why) == 0
		if !silent(faults[s.Module]) {
			m.Store, m.Schedules, m.Later = n.storeOf(s.Module), schedules[s.Module], later[s.Module]
		}
		out.Modules = append(out.Modules, m)
	}
	return out
}

func silent(err error) bool { return errors.Is(err, modules.ErrSilent) }

func inWords(faults map[string]error) map[string]string {
	if len(faults) == 0 {
		return nil
	}
	out := make(map[string]string, len(faults))
	for module, err := range faults {
		out[module] = err.Error()
	}
	return out
}

// waiting counts what waits for whom, and where a store does not answer says what was counted last.
func (n *node) waiting(ctx context.Context, faults map[string]error) (backlog []admin.BacklogStatus, fault string) {
	office := n.in.Host.Events()
	for _, err := range faults {
		if silent(err) {
			return admin.StatusOf(office.Counted()), ""
		}
	}
	backlog, err := admin.BacklogOf(ctx, office)
	if err != nil {
		return nil, err.Error()
	}
	return backlog, ""
}

// comes returns what modules do at a time, by module. Nothing where a store does not answer, which is told elsewhere.
func (n *node) comes(ctx context.Context, faults map[string]error) (schedules map[string][]schedule.State, later map[string]*admin.LaterStatus) {
	schedules, later = make(map[string][]schedule.State), make(map[string]*admin.LaterStatus)
	for _, err := range faults {
		if silent(err) {
			return schedules, later
		}
	}
	all, err := n.in.Host.Schedules(ctx)
	counts, uncounted := n.in.Host.Events().TimerCounts(ctx)
	if err := errors.Join(err, uncounted); err != nil {
		n.in.Log.DebugContext(ctx, "what is scheduled cannot be read", "err", err)
	}
	for _, s := range all {
		module, _, _ := strings.Cut(s.Name, ".")
		schedules[module] = append(schedules[module], s)
	}
	for _, c := range counts {
		later[c.Module] = &admin.LaterStatus{Waiting: c.Waiting, Next: c.Next}
	}
	return schedules, later
}

// storeOf is how a module's database is, nil for a module without one.
func (n *node) storeOf(module string) *admin.StoreStatus {
	stores := n.in.Host.Stores()
	at := slices.IndexFunc(stores, func(d *storage.DB) bool { return d.Module() == module })
	if at < 0 {
		return nil
	}
	stats := stores[at].Stats()
	out := &admin.StoreStatus{ID: stores[at].StoreID(), File: stats.File, Journal: stats.Journal, Queued: stats.Queued}
	if s := stats.Server; s != nil {
		out.Server = &admin.ServerStatus{At: s.At, Schema: s.Schema, Writers: s.Writers, Busy: s.Busy, Retries: s.Retries}
	}
	return out
}

func (n *node) process() admin.ProcessStatus {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(heap) // which stops nobody
	out := admin.ProcessStatus{Goroutines: runtime.NumGoroutine(), Heap: int64(heap[0].Value.Uint64())}
	if limit := debug.SetMemoryLimit(-1); limit < 1<<60 {
		out.HeapLimit = limit
	}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		out.MaxFiles = files.Cur
	}
	if n.public != nil {
		out.Requests, out.Connections = n.public.InFlight(), n.public.Connections()
		out.Full = n.public.Full()
	}
	return out
}
