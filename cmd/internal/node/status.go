package node

import (
	"context"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"syscall"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/adminapi"
	"holon/configs/runtime/redact"
	"holon/transport/runtime/http/httpapi"
)

// status returns the node's full status, for /status and the commands that show it.
//
// If a module's health check finds that the disk hangs, status skips all further reads from that disk. The operator then still gets a
// response.
func (p *nodeComponents) status(ctx context.Context) admin.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, adminapi.CheckTimeout)
	defer cancel()
	faults := p.state.ReadinessErrors(ctx)
	out := admin.NodeStatus{
		Node: p.identity.Name, Version: p.identity.Version, Boot: p.identity.Boot,
		Uptime: p.state.Uptime().Round(time.Second).String(), Ready: len(faults) == 0, Faults: errorTexts(faults), DrainingSince: p.state.DrainingSince(),
		Addresses: p.identity.Ports.All(), DataDir: p.identity.DataDir, Config: p.settings.File, Log: p.setup.process.logLevel.State(),
		Traces: p.traces.Endpoint, Process: processStatus(p.publicPort.Server()), Pulled: admin.ListPulledCanaryVersions(p.graph.Guards.States()),
	}
	out.AbsoluteDataDir, _ = filepath.Abs(out.DataDir) // stays empty if the working directory is gone
	out.Backup, out.BackupFault = p.backups.LastBackup()
	out.Modules, out.Moves = []admin.ModuleStatus{}, p.moves.Tracker.Unfinished()
	out.MovedModules = listMovedModules(p.setup.process.settings.Placed, p.graph.Host.Placed(), p.setup.placement, p.moves.Tracker.All(), p.identity.Name)
	out.ContinuousBackup = p.continuousBackup.Status()
	if !out.Ready && !p.state.OutOfRotation() {
		out.WaitsFor = p.state.UnmetRequirement()
	}
	out.Trust = p.setup.credentials.Status(p.settings.Config.InsecureNetwork)
	out.TokenWarnings = p.membership.renewer.TokenWarnings()
	if p.graph.API != nil {
		out.Limits = ListLimits(p.publicPort.Limits(), p.settings)
	}
	if p.graph.Routes != nil {
		s := p.graph.Routes.Status()
		for i, c := range s.Certificates {
			s.Certificates[i].Fault = redact.Secrets(c.Fault) // the text contains the certificate issuer's URL
		}
		out.Gateway = &s
	}
	if local := p.graph.Registry.Load(); local != nil {
		s := (*local).State()
		out.Registry = &s
	}
	p.moduleReporter.Report(ctx, &out, faults)
	return out
}

// listMovedModules lists the modules that holon move has brought to this node or taken away. It compares the modules that the node has
// now with the modules in its -m flag.
//
// Each entry names the other node of the move. That name comes from the latest moves, or else from the records that were read at the
// node's start. Both are in memory, so the function never reads the disk.
func listMovedModules(flagModules, currentModules []string, atStart moves.Placement, latestMoves []admin.Move, self string) (out []admin.MovedModule) {
	for _, module := range slices.Concat(currentModules, flagModules) {
		r, _ := slices.Concat(atStart.MovedIn, atStart.MovedOut).LastOfModule(module)
		if i := slices.IndexFunc(latestMoves, func(m admin.Move) bool { return m.Module == module }); i >= 0 {
			r.From, r.To = latestMoves[i].From, latestMoves[i].To
		}
		switch runs, isConfigured := slices.Contains(currentModules, module), slices.Contains(flagModules, module); {
		case runs && !isConfigured && r.To == self && r.From != self:
			out = append(out, admin.MovedModule{Module: module, From: r.From})
		case runs && !isConfigured:
			out = append(out, admin.MovedModule{Module: module})
		case isConfigured && !runs && r.To == self: // a move back to this node has not succeeded
			out = append(out, admin.MovedModule{Module: module, To: r.From})
		case isConfigured && !runs:
			out = append(out, admin.MovedModule{Module: module, To: r.To})
		}
	}
	return out
}

// errorTexts converts errors to their messages. It returns nil for an empty map.
func errorTexts(faults map[string]error) map[string]string {
	if len(faults) == 0 {
		return nil
	}
	out := make(map[string]string, len(faults))
	for module, err := range faults {
		out[module] = err.Error()
	}
	return out
}

// processStatus describes the process and its public port, which may be nil.
func processStatus(public *httpapi.Server) admin.ProcessStatus {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(heap) // unlike runtime.ReadMemStats, this does not stop the world
	out := admin.ProcessStatus{Goroutines: runtime.NumGoroutine(), Heap: int64(heap[0].Value.Uint64())}
	if limit := debug.SetMemoryLimit(-1); limit < 1<<60 {
		out.HeapLimit = limit
	}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		out.MaxFiles = files.Cur
	}
	if public != nil {
		out.Requests, out.Connections = public.InFlight(), public.Connections()
		out.ConnectionsFull = public.Full()
	}
	return out
}
