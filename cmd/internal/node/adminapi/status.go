package adminapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/relay"
)

// ModuleStatusReporter collects the status of a node's modules, including their stores and events.
type ModuleStatusReporter struct {
	Host interface {
		Check(context.Context) map[string]error
		Events() *delivery.Admin
		FailedSchedules() []scheduler.State
		FailingWork() []failingwork.Work
		Flows() flow.Admin
		Schedules(context.Context) ([]scheduler.State, error)
		Stores() []*moduledb.DB
	}
	Brokers  func() admin.Brokers
	Statuses *kernel.StatusTable
	Log      *slog.Logger
	// SharesCommits reports whether a module declares modules.SharedCommits.
	SharesCommits func(module string) bool
}

// Report fills in the fields of out that describe modules, events, brokers and the disk. faults has the errors of the readiness check,
// by module.
func (r *ModuleStatusReporter) Report(ctx context.Context, out *admin.NodeStatus, faults map[string]error) {
	eventAdmin := r.Host.Events()
	relays := eventAdmin.RelayStates()
	disks := eventAdmin.Disks()
	out.Events, out.EventsFault = r.readEventBacklog(ctx, faults)
	out.Brokers = r.Brokers()
	disks = slices.DeleteFunc(disks, func(d delivery.DiskState) bool { return d.Elsewhere })
	// All modules share the data dir's disk, so any module's reading will do. A module that has not started has no reading yet.
	if at := slices.IndexFunc(disks, func(d delivery.DiskState) bool { return !d.Looked.IsZero() && d.Free+d.Need > 0 }); at >= 0 {
		out.Disk = &admin.DiskStatus{Free: disks[at].Free, MinFree: disks[at].MinFree, Low: disks[at].Low, Since: disks[at].Since}
	}
	if jump := eventAdmin.ClockJump(); jump.By != 0 {
		out.ClockJump = jump.By.Round(time.Second).String()
	}
	schedules, timers := r.schedulesAndTimers(ctx, faults)
	failedSchedules := r.Host.FailedSchedules()
	parkedRuns := r.Host.Flows().Parked()
	if !hasStorageTimeout(faults) {
		r.Host.Flows().CountFailing(ctx)
	}
	failingWork := admin.ListFailingWork(r.Host.FailingWork(), out.Events)
	for _, s := range r.Statuses.All() {
		m := admin.ModuleStatus{Name: s.Module, State: s.State, Since: s.Since, Problems: moduleProblems(s.Module, faults, relays, disks, out)}
		m.Problems = append(m.Problems, scheduleProblems(s.Module, out.Node, failedSchedules)...)
		addFailingWork(&m, failingWork)
		if n := parkedRuns[s.Module]; n > 0 {
			m.Problems = append(m.Problems, terminal.Plural(n, "run of its flows is", "runs of its flows are")+" parked: holon flows ls --status parked")
		}
		m.Healthy = len(m.Problems) == 0
		if !isStorageTimeout(faults[s.Module]) {
			m.Store = r.storeStatus(s.Module)
			m.Schedules = schedules[s.Module]
			m.Timers = timers[s.Module]
		}
		out.Modules = append(out.Modules, m)
	}
}

// moduleProblems returns a sentence for each known problem of a module.
func moduleProblems(module string, faults map[string]error, relays []relay.RelayState, disks []delivery.DiskState, s *admin.NodeStatus) []string {
	var problems []string
	if err := faults[module]; err != nil {
		problems = append(problems, err.Error())
	}
	if f := s.BackupFault; f != nil && f.DamagedModule == module {
		problems = append(problems, fmt.Sprintf("its data is damaged, as the backup of %s found: %s", f.At.Format(time.RFC3339), f.Reason))
	}
	for _, d := range disks {
		if d.Module == module {
			problems = append(problems, admin.DescribeDiskProblems(d)...)
		}
	}
	for _, relay := range relays {
		if relay.Module == module && relay.IsPaused {
			problems = append(problems, fmt.Sprintf("its events have been waiting for %s since %s: %s", relay.Subscriber, relay.Since.UTC().Format(time.RFC3339), relay.Reason))
		}
	}
	for _, b := range s.Events {
		if b.Module == module && b.Parked > 0 {
			problems = append(problems, fmt.Sprintf("%s parked for %s: holon events ls --state parked", terminal.Plural(b.Parked, "of its events is", "of its events are"), b.Subscriber))
		}
	}
	for _, o := range s.Outlets {
		if overflow := o.DescribeOverflow(); o.Module == module && overflow != "" {
			problems = append(problems, overflow)
		}
	}
	for _, in := range s.Inlets {
		if in.Module == module && in.Failing() {
			problems = append(problems, fmt.Sprintf("inlet %s has been failing since %s: %s", in.Name, in.Since.UTC().Format(time.RFC3339), in.Reason))
		}
	}
	return problems
}

// addFailingWork adds a sentence for each kind of failing work that a module stores.
func addFailingWork(m *admin.ModuleStatus, all []failingwork.Work) {
	for _, w := range all {
		switch text, command := admin.DescribeFailingWork(w); {
		case w.Module != m.Name:
		case w.Kind.HasEnded():
			m.UndoneRuns = append(m.UndoneRuns, text+"; to list them: holon "+command)
		default:
			m.Problems = append(m.Problems, text+"; to list them: holon "+command)
		}
	}
}

// scheduleProblems returns a sentence for each of the module's schedules whose last run failed.
func scheduleProblems(module, node string, failed []scheduler.State) (problems []string) {
	for _, s := range failed {
		if strings.HasPrefix(s.Name, module+".") {
			problems = append(problems, fmt.Sprintf("%s; to run it again: holon schedules run %s --node %s", admin.NewFailedSchedule(s).Describe(node), s.Name, node))
		}
	}
	return problems
}

func isStorageTimeout(err error) bool { return errors.Is(err, kernel.ErrStorageTimeout) }

func hasStorageTimeout(faults map[string]error) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(faults)), isStorageTimeout)
}

// readEventBacklog counts the undelivered events. If a store has timed out, it returns the last periodic count instead of blocking on that
// store.
func (r *ModuleStatusReporter) readEventBacklog(ctx context.Context, faults map[string]error) (backlog []admin.BacklogStatus, fault string) {
	eventAdmin := r.Host.Events()
	if hasStorageTimeout(faults) {
		return admin.BacklogStatuses(eventAdmin.LastBacklog()), ""
	}
	backlog, err := admin.ReadBacklog(ctx, eventAdmin)
	if err != nil {
		return nil, err.Error()
	}
	return backlog, ""
}

// schedulesAndTimers returns each module's schedules, and the number of its timers (events that await later publication). Both results
// are empty if faults shows that a database has timed out.
func (r *ModuleStatusReporter) schedulesAndTimers(ctx context.Context, faults map[string]error) (schedules map[string][]scheduler.State, timers map[string]*admin.TimerStatus) {
	schedules, timers = make(map[string][]scheduler.State), make(map[string]*admin.TimerStatus)
	if hasStorageTimeout(faults) {
		return schedules, timers
	}
	all, err := r.Host.Schedules(ctx)
	counts, countErr := r.Host.Events().TimerCounts(ctx)
	if err := errors.Join(err, countErr); err != nil {
		r.Log.DebugContext(ctx, "cannot read the schedules and timers", "err", err)
	}
	for _, s := range all {
		module, _, _ := strings.Cut(s.Name, ".")
		schedules[module] = append(schedules[module], s)
	}
	for _, c := range counts {
		timers[c.Module] = &admin.TimerStatus{Waiting: c.Waiting, Next: c.Next}
	}
	return schedules, timers
}

// storeStatus describes a module's database. It returns nil for a module without one.
func (r *ModuleStatusReporter) storeStatus(module string) *admin.StoreStatus {
	stores := r.Host.Stores()
	at := slices.IndexFunc(stores, func(d *moduledb.DB) bool { return d.Module() == module })
	if at < 0 {
		return nil
	}
	stats := stores[at].Stats()
	out := &admin.StoreStatus{ID: stores[at].StoreID(), FileBytes: stats.File, JournalBytes: stats.Journal, QueuedWrites: stats.Queued}
	out.SharedCommits = r.SharesCommits(module)
	for _, p := range stores[at].Problems() {
		out.Problems = append(out.Problems, p.String())
	}
	if s := stats.Server; s != nil {
		out.Postgres = &admin.PostgresStatus{
			Address: s.At, Schema: s.Schema, Adopted: s.Adopted, HiddenTables: s.HiddenTables, Writers: s.Writers, Busy: s.Busy, Retries: s.Retries,
		}
	}
	return out
}

// ProbeHandler serves the liveness probe, the readiness probe and the metrics.
type ProbeHandler struct {
	node     string
	faults   func(context.Context) map[string]error
	gatherer prometheus.Gatherer
	// readinessChecks counts the responses of /readyz, by result.
	readinessChecks *prometheus.CounterVec
}

// NewProbeHandler returns a ProbeHandler and registers its metric. faults returns the reasons why the node is not ready, by module.
func NewProbeHandler(node string, faults func(context.Context) map[string]error, gatherer prometheus.Gatherer, registerer prometheus.Registerer) (*ProbeHandler, error) {
	// Readiness is a counter of probe results rather than a gauge. A gauge would have to check the databases on each scrape, which
	// would distort that scrape's connection metrics.
	probes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_readiness_checks_total", Help: "Answers of /readyz, by whether the node was ready (true, false).",
	}, []string{"ready"})
	probes.WithLabelValues("true")
	probes.WithLabelValues("false")
	return &ProbeHandler{node: node, faults: faults, gatherer: gatherer, readinessChecks: probes}, registerer.Register(probes)
}

// Handler returns a new mux with the routes of the health port, which other hosts may reach.
func (h *ProbeHandler) Handler() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, admin.LivenessReply{Status: "alive", Node: h.node})
	})
	mux.HandleFunc("GET /readyz", h.readyz)
	mux.Handle("GET /metrics", promhttp.HandlerFor(h.gatherer, promhttp.HandlerOpts{}))
	return mux
}

// CheckTimeout limits how long a readiness check may take.
const CheckTimeout = 2 * time.Second

func (h *ProbeHandler) readyz(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), CheckTimeout)
	defer cancel()
	faults := h.faults(ctx)
	h.readinessChecks.WithLabelValues(strconv.FormatBool(len(faults) == 0)).Inc()
	if len(faults) == 0 {
		writeJSON(w, http.StatusOK, admin.ReadinessReply{Status: "ready"})
		return
	}
	out := admin.ReadinessReply{Status: "not ready", Faults: make(map[string]string, len(faults))}
	for module, err := range faults {
		out.Faults[module] = err.Error()
	}
	writeJSON(w, http.StatusServiceUnavailable, out)
}
