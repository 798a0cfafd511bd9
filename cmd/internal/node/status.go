package node

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/adminapi"
	"holon/cmd/internal/settings"
	"holon/configs"
	"holon/transport/web"
)

// status looks at everything. Of a disk that does not answer it asks nothing more: whoever looks wants an answer most then.
func (n *node) status(ctx context.Context) admin.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, adminapi.CheckTimeout)
	defer cancel()
	faults := n.state.Faults(ctx)
	out := admin.NodeStatus{
		Node: n.identity.Name, Version: n.identity.Version, Boot: n.identity.Boot,
		Uptime: n.state.Uptime().Round(time.Second).String(), Ready: len(faults) == 0, Faults: inWords(faults), Draining: n.state.DrainingSince(),
		Addresses: n.identity.Ports.All(), DataDir: n.identity.DataDir, Config: n.settings.File, Log: n.level.State(),
		Traces: n.traces.Where, Process: processStatus(n.public.Server()), Pulled: admin.PullsOf(n.graph.Guards.States()),
	}
	out.Backup, out.BackupFault = n.backups.Last()
	out.Modules, out.Moves = []admin.ModuleStatus{}, n.moves.Journal.Unfinished()
	out.Continuous = n.continuous.Status()
	if !out.Ready && !n.state.SendsAway() {
		out.WaitsFor = n.state.Awaited()
	}
	out.Trust = n.credentials.Status(n.settings.Config.InsecureNetwork)
	out.TokenWarnings = n.member.renewer.TokenWarnings()
	if n.graph.API != nil {
		out.Limits = settings.LimitsOf(n.public.Limits(), n.settings)
	}
	if n.graph.Routes != nil {
		s := n.graph.Routes.Status()
		for i, c := range s.Certificates {
			s.Certificates[i].Fault = configs.HideSecrets(c.Fault) // it names the URL of the issuer
		}
		out.Gateway = &s
	}
	if local := n.graph.Registry.Load(); local != nil {
		s := local.State()
		out.Registry = &s
	}
	n.modules.Report(ctx, &out, faults)
	return out
}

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

// processStatus describes the process and its public port, which may be nil.
func processStatus(public *web.Server) admin.ProcessStatus {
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
	if public != nil {
		out.Requests, out.Connections = public.InFlight(), public.Connections()
		out.Full = public.Full()
	}
	return out
}
