package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"

	"holon/modules/storage"
	"holon/transport/shape"
)

// maxTrialBytes limits the rows that a start copies on PostgreSQL to try migrations. The copy fills the server's disk, and nobody has asked for it.
const maxTrialBytes = 4 << 30

// Deploy opens the databases of some modules for one release of a program.
type Deploy struct {
	Declared *Declarations
	// Version is the version of the program, and Accept the setting accept.
	Version string
	Accept  []string
	Stores  []*Store
	Log     *slog.Logger
}

// Open opens the databases. It returns a *RefusedError, and changes nothing, if the release would lose, strand or double work. After any
// other error the caller must close the databases.
func (d Deploy) Open(ctx context.Context) error {
	plans, findings, err := d.plan(ctx, false)
	if err != nil {
		return err
	}
	if refused := slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool { return f.Level != Refused }); len(refused) > 0 {
		return &RefusedError{refused}
	}
	for _, f := range findings {
		level := slog.LevelWarn
		if f.Level == Handled {
			level = slog.LevelInfo
		}
		d.Log.Log(ctx, level, "this release changes the program", "name", f.Name, "change", f.Text(), "result", string(f.Level))
	}
	if err := openDatabases(ctx, plans); err != nil {
		return errors.Join(err, abandonHandovers(context.WithoutCancel(ctx), plans))
	}
	for _, p := range plans { // last, so that a failed start leaves the records of the release before
		if p.next == nil {
			continue
		}
		p.record.Store(p.next)
		p.Takeover.log = d.Log.With("module", p.Module())
		if err := p.Takeover.begin(ctx, !p.isUnchanged()); err != nil {
			return err
		}
	}
	return nil
}

// openDatabases renames and opens the databases. Those with data and pending migrations come last, in case another cannot be opened. A
// module that takes a table comes before the module whose migration may drop it.
func openDatabases(ctx context.Context, plans []*storePlan) error {
	rank := func(p *storePlan) int {
		if p.owner == "" || len(p.pending) == 0 {
			return 0
		}
		return 2 - min(len(p.handovers), 1)
	}
	for _, p := range plans {
		p.data.SetRelease(p.own.declared.digest, p.handovers)
	}
	for _, p := range plans {
		for _, h := range p.handovers {
			if err := h.Begin(ctx); err != nil {
				return fmt.Errorf("module %s cannot take tables from %s: %w", p.Module(), h.From.Module, err)
			}
		}
		if p.next != nil && p.owner != "" && (p.owner != p.Module() || p.source.Module != p.Module()) {
			if err := p.rename(ctx); err != nil {
				return fmt.Errorf("module %s cannot take the data of %s: %w", p.Module(), p.source.Module, err)
			}
		}
	}
	if !slices.ContainsFunc(plans, func(p *storePlan) bool { return !p.isUnchanged() || p.db.Shared() }) {
		return openSideBySide(ctx, plans)
	}
	for _, p := range slices.SortedStableFunc(slices.Values(plans), func(a, b *storePlan) int { return rank(a) - rank(b) }) {
		if err := p.db.Open(ctx); err != nil {
			return err
		}
	}
	return nil
}

// openSideBySide opens SQLite files that need no change, so that their order does not matter.
func openSideBySide(ctx context.Context, plans []*storePlan) error {
	var opening sync.WaitGroup
	errs := make([]error, len(plans))
	for i, p := range plans {
		opening.Go(func() { errs[i] = p.db.Open(ctx) })
	}
	opening.Wait()
	return cmp.Or(errs...)
}

// abandonHandovers lets the release before use the tables whose rows were not copied.
func abandonHandovers(ctx context.Context, plans []*storePlan) (err error) {
	for _, p := range plans {
		for _, h := range p.handovers {
			if isDone, doneErr := h.IsDone(ctx, p.data); !isDone && doneErr == nil {
				err = errors.Join(err, h.Abandon(ctx))
			}
		}
	}
	return err
}

// Report is the result of [Deploy.Check].
type Report struct {
	// Safe is true if no finding fails.
	Safe     bool           `json:"safe"`
	Modules  []ModuleReport `json:"modules"`
	Findings []Finding      `json:"findings"`
}

// ModuleReport describes what a check has found of one module's database.
type ModuleReport struct {
	Module string `json:"module"`
	// HasData is false if the module would start empty. LastRelease is empty if the data has no record of declarations to compare with.
	HasData     bool   `json:"has_data"`
	LastRelease string `json:"last_release,omitempty"`
	// Migrations have not run yet, and Seconds is their time on a copy of the data.
	Migrations []string `json:"migrations,omitempty"`
	Seconds    float64  `json:"seconds,omitempty"`
}

// Check finds out what Open would do, and tries all pending migrations on copies. It only reads the databases, which nodes may have open.
func (d Deploy) Check(ctx context.Context) (Report, error) {
	plans, findings, err := d.plan(ctx, true)
	r := Report{Safe: !slices.ContainsFunc(findings, Finding.Fails), Findings: append([]Finding{}, findings...)}
	for _, p := range plans {
		m := ModuleReport{Module: p.Module(), HasData: p.owner != "", Seconds: p.trial.Took.Seconds()}
		if p.last != nil {
			m.LastRelease = cmp.Or(p.last.Release, "unnamed")
		}
		for _, migration := range p.pending {
			m.Migrations = append(m.Migrations, migration.Name)
		}
		r.Modules = append(r.Modules, m)
	}
	return r, err
}

// plan reads all databases. If the release is the one that they have recorded, that takes one query for each.
func (d Deploy) plan(ctx context.Context, isCheck bool) (plans []*storePlan, findings []Finding, err error) {
	if plans, err = d.readAll(ctx, isCheck); err != nil {
		return nil, nil, err
	}
	b := boundaries{plans, d.Declared}
	for _, step := range []func(context.Context, *storePlan) error{b.findFormerData, d.compare, b.findHandovers} {
		for _, p := range plans {
			if p.isLeftAlone {
				continue
			}
			err := step(ctx, p)
			if newer, ok := errors.AsType[*storage.NewerStoreError](err); ok && isCheck {
				p.refuse(p.Module()+":release", "A release cannot go back beyond a marked migration or a handed-over table.", "%v", newer)
			} else if err != nil {
				return nil, nil, err
			}
		}
	}
	if err := d.tryMigrations(ctx, plans, isCheck); err != nil {
		return nil, nil, err
	}
	for _, p := range plans {
		if isCheck && p.Flows != nil && p.owner != "" { // even for an unchanged record, which knows nothing of the steps
			if err := p.checkFlows(ctx); err != nil {
				return nil, nil, fmt.Errorf("try the flows of module %s on their open runs: %w", p.Module(), err)
			}
		}
		for _, f := range p.findings { // every record has the whole program, but only a module's own database has its work
			owner := b.planOf(f.Module)
			if (owner == nil || owner.last == nil || owner == p) && !slices.ContainsFunc(findings, func(o Finding) bool { return o.Name == f.Name && o.Change == f.Change }) {
				findings = append(findings, f)
			}
		}
	}
	Accept(findings, d.Accept)
	return plans, findings, nil
}

func (d Deploy) readAll(ctx context.Context, isCheck bool) (plans []*storePlan, err error) {
	for _, s := range d.Stores {
		defer s.data.Disconnect()
		p, err := d.read(ctx, s, isCheck)
		if err != nil {
			return nil, err
		}
		plans = append(plans, p)
	}
	return plans, nil
}

// read validates a database under its module's name, and reads its record.
func (d Deploy) read(ctx context.Context, s *Store, isCheck bool) (*storePlan, error) {
	versions, err := s.db.Versions()
	own := binary{module: s.Module(), version: d.Version, declared: d.Declared, schedules: s.schedules, id: shape.Digest([]string{d.Declared.digest, d.Version})}
	own.digest = shape.Digest([]any{own.id, own.module, own.schedules, versions, d.Accept})
	p := &storePlan{Store: s, own: own, source: s.data}
	if isCheck && err == nil { // Validate would wait for a server that is down
		err = s.data.Read(ctx, func(storage.DBTX) error { return nil })
	}
	if err == nil {
		err = s.data.Validate(ctx, p.read(ctx, s.data))
	}
	_, isMissing := errors.AsType[*storage.OtherStoreError](err)
	_, isNewer := errors.AsType[*storage.NewerStoreError](err)
	if err == nil && p.owner != "" && !p.isHeirOf(p.owner) {
		err = &storage.ForeignError{Path: storage.FileOf(s.Module()), Module: s.Module(), Owner: p.owner}
	}
	switch {
	case isMissing: // it may have another name
		p.invalid, err = err, nil
	case isNewer && isCheck: // compare reports it
		err = s.data.Read(ctx, p.read(ctx, s.data))
	case isCheck || err == nil:
	case errors.Is(err, storage.ErrOtherProgram):
		p.isLeftAlone, err = true, nil
	case !s.db.Shared(): // Open has the better explanation
		err = cmp.Or(s.db.Open(ctx), err)
	}
	return p, err
}

func (d Deploy) compare(ctx context.Context, p *storePlan) (err error) {
	switch {
	case p.invalid != nil && p.source.Module == p.Module():
		return p.invalid
	case p.isUnchanged():
		p.next, p.last.declared = p.last, d.Declared
		return nil
	}
	if p.pending, err = p.source.Pending(ctx); err != nil {
		return fmt.Errorf("cannot open the store of module %s: %w", p.Module(), err)
	}
	return p.compare(ctx, d.Accept)
}

// tryMigrations runs pending migrations on copies. A check tries all of them with the real rows.
//
// A start does so only if one step may put some data beyond the reach of the release before, and another step may fail. Otherwise it tries
// only the migrations that may need a mark and have none.
func (d Deploy) tryMigrations(ctx context.Context, plans []*storePlan, isCheck bool) error {
	steps, isRisky := 0, false
	for _, p := range plans {
		steps += len(p.pending) + len(p.handovers)
		isRisky = isRisky || len(p.handovers) > 0 ||
			p.owner != "" && slices.ContainsFunc(p.pending, func(m storage.Migration) bool { return m.Breaks || m.MayRemove })
	}
	withRows := isCheck || isRisky && steps > 1
	for _, p := range plans {
		name, unmarked, breaks := p.Module()+":migrations", []string(nil), false
		for _, m := range p.pending {
			if m.MayRemove && !m.Decided {
				unmarked = append(unmarked, m.Name)
			}
			if breaks = breaks || m.Breaks; m.Breaks && p.owner != "" {
				p.findings = append(p.findings, Finding{Name: name, Level: Handled, Module: p.Module(),
					Change: m.Name + " breaks the release before: its nodes of the module must stop, and it cannot come back"})
			}
		}
		mayLackMark := unmarked != nil && !breaks
		isAccepted := slices.Contains(d.Accept, name) || slices.Contains(d.Accept, AcceptAll)
		if len(p.pending)+len(p.handovers) == 0 || !isCheck && (isAccepted || !withRows && (p.owner == "" || !mayLackMark)) {
			continue
		}
		if isCheck {
			p.trial.MaxBytes = math.MaxInt64
		} else if withRows {
			p.trial.MaxBytes = maxTrialBytes
		}
		switch err := p.source.Try(ctx, &p.trial, p.pending, p.handovers); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			p.refuse(name, "Correct the migration or the rows that it fails on.", "a migration fails on a copy of the data: %v", err)
		case p.trial.Broken != nil && mayLackMark:
			p.refuse(name, `Add the line "-- +holon breaks older releases" to it, or "-- +holon keeps older releases" if the release before works without that.`,
				"%s %s, which the release before may need", strings.Join(unmarked, " or "), strings.Join(p.trial.Broken, " and "))
			if p.last == nil { // the data is from a release of holon that asked for no mark
				p.findings[len(p.findings)-1].Level = Unsafe
			}
		case p.trial.Incomplete != "" && (withRows || p.trial.Took == 0):
			p.findings = append(p.findings, Finding{Name: name, Level: Unsafe, Module: p.Module(),
				Change: "the migrations could not be tried on the real data: " + p.trial.Incomplete, Remedy: "Try them on a restored backup."})
		}
	}
	return nil
}
