package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

// Deploy opens the databases of some modules for one release of a program.
type Deploy struct {
	Declared *Declarations
	// Version is the version of the program, and Accept the setting accept.
	Version string
	Accept  []string
	Stores  []*Store
	// IgnoresDatabaseURL is true if the variable DATABASE_URL is set, and no setting says whether it is meant for the node.
	IgnoresDatabaseURL bool
	Log                *slog.Logger
}

// Open opens the databases. It returns a *RefusedError, and changes nothing, if the release would lose, strand or double work. After any
// other error the caller must close the databases. known are the caller's own findings.
func (d Deploy) Open(ctx context.Context, known ...Finding) error {
	plans, findings, err := d.plan(ctx, false)
	if err != nil {
		return err
	}
	if err := RefusalOf(slices.Concat(known, findings)); err != nil {
		return err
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

// openDatabases renames and opens the databases.
func openDatabases(ctx context.Context, plans []*storePlan) error {
	for _, p := range plans {
		p.data.SetRelease(p.own.declared.digest, p.handovers)
	}
	for _, p := range plans {
		for _, h := range p.handovers {
			if err := h.Begin(ctx); err != nil {
				return fmt.Errorf("module %s cannot take tables from %s: %w", p.Module(), h.From.Module, err)
			}
		}
		if needsRename(p) {
			if err := p.rename(ctx); err != nil {
				return fmt.Errorf("module %s cannot take the data of %s: %w", p.Module(), p.source.Module, err)
			}
		}
	}
	mustOpenInOrder := func(p *storePlan) bool { return !p.isUnchanged() || p.db.Shared() }
	if slices.ContainsFunc(plans, mustOpenInOrder) {
		return openInOrder(ctx, plans)
	}
	return openSideBySide(ctx, plans)
}

// needsRename reports whether the module's data is still stored under another name, or still says that it belongs to another module.
func needsRename(p *storePlan) bool {
	if p.next == nil || p.owner == "" {
		return false
	}
	return p.owner != p.Module() || p.source.Module != p.Module()
}

// inOpeningOrder sorts the plans. Those with data and pending migrations come last, in case another cannot be opened. A
// module that takes a table comes before the module whose migration may drop it.
func inOpeningOrder(plans []*storePlan) []*storePlan {
	rank := func(p *storePlan) int {
		switch {
		case p.owner == "" || len(p.pending) == 0:
			return 0
		case len(p.handovers) > 0:
			return 1
		default:
			return 2
		}
	}
	ordered := slices.Clone(plans)
	slices.SortStableFunc(ordered, func(a, b *storePlan) int { return rank(a) - rank(b) })
	return ordered
}

// openInOrder opens the databases one by one.
func openInOrder(ctx context.Context, plans []*storePlan) error {
	for _, p := range inOpeningOrder(plans) {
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
			isDone, doneErr := h.IsDone(ctx, p.data)
			if doneErr == nil && !isDone {
				err = errors.Join(err, h.Abandon(ctx))
			}
		}
	}
	return err
}

// Check finds out what Open would do, and tries all pending migrations on copies. It only reads the databases, which nodes may have open.
// The report begins with the caller's own findings.
func (d Deploy) Check(ctx context.Context, known ...Finding) (Report, error) {
	plans, findings, err := d.plan(ctx, true)
	return newReport(plans, slices.Concat(known, findings)), err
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
			if newer, ok := errors.AsType[*migrate.NewerStoreError](err); ok && isCheck {
				p.refuse(p.Module()+":release", "A release cannot go back beyond a marked migration or a handed-over table.", "%v", newer)
			} else if err != nil {
				return nil, nil, err
			}
		}
	}
	if err := tryMigrations(ctx, plans, d.Accept, isCheck); err != nil {
		return nil, nil, err
	}
	if slices.ContainsFunc(plans, func(p *storePlan) bool { return p.upgrade.IsOutdated(ctx) }) {
		return d.plan(ctx, isCheck)
	}
	if isCheck {
		if err := tryCode(ctx, plans); err != nil {
			return nil, nil, err
		}
	}
	findings = append(collectFindings(plans, b), d.findUnwantedFiles(plans)...)
	Accept(findings, d.Accept)
	return plans, findings, nil
}

// findUnwantedFiles refuses new SQLite files on what may be a hosting platform, whose disk lasts only until the next deploy.
func (d Deploy) findUnwantedFiles(plans []*storePlan) []Finding {
	at := slices.IndexFunc(plans, func(p *storePlan) bool { return p.owner == "" && !p.db.Shared() })
	if !d.IgnoresDatabaseURL || at < 0 {
		return nil
	}
	return []Finding{{Name: "DATABASE_URL", Level: Refused, Module: plans[at].Module(),
		Change: "this variable is set, but module " + plans[at].Module() + " would keep its data in a new SQLite file",
		Remedy: "Set platform_variables (HOLON_PLATFORM_VARIABLES) to true if the node is to use that database, or else to false. " +
			"An embedded node takes true only from StartOptions.Settings."}}
}

// tryCode tries the Key functions on the stored work, and the flows on their open runs. It does so even for an unchanged record, which
// knows nothing of that code.
func tryCode(ctx context.Context, plans []*storePlan) error {
	for _, p := range plans {
		if err := p.checkWork(ctx); err != nil {
			return err
		}
		if p.Flows == nil || p.owner == "" {
			continue
		}
		if err := p.checkFlows(ctx); err != nil {
			return fmt.Errorf("try the flows of module %s on their open runs: %w", p.Module(), err)
		}
	}
	return nil
}

// collectFindings returns each finding once. Every record has the whole program, but only a module's own database has its work. So a
// finding about a module counts from that module's plan, unless that has no record.
func collectFindings(plans []*storePlan, b boundaries) (findings []Finding) {
	for _, p := range plans {
		for _, f := range p.findings {
			owner := b.planOf(f.Module)
			ownerHasRecord := owner != nil && owner.last != nil
			if ownerHasRecord && owner != p {
				continue
			}
			isSame := func(o Finding) bool { return o.Name == f.Name && o.Change == f.Change }
			if !slices.ContainsFunc(findings, isSame) {
				findings = append(findings, f)
			}
		}
	}
	return findings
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
	own := binary{module: s.Module(), version: d.Version, declared: d.Declared, schedules: s.schedules}
	own.identify(versions, s.data.Migrations().All(), d.Accept)
	p := &storePlan{Store: s, own: own, source: s.data}
	if isCheck && err == nil { // Validate would wait for a server that is down
		err = s.data.Read(ctx, func(sqlconn.DBTX) error { return nil })
	}
	if err == nil {
		err = s.data.Validate(ctx, p.read(ctx, s.data))
	}
	_, isMissing := errors.AsType[*store.OtherStoreError](err)
	_, isNewer := errors.AsType[*migrate.NewerStoreError](err)
	if err == nil && p.owner != "" && !p.isHeirOf(p.owner) {
		err = &store.ForeignError{Path: store.FileOf(s.Module()), Module: s.Module(), Owner: p.owner}
	}
	switch {
	case isMissing: // it may have another name
		p.invalid = err
		return p, nil
	case isNewer && isCheck: // compare reports it
		return p, s.data.Read(ctx, p.read(ctx, s.data))
	case isCheck || err == nil:
		return p, err
	case errors.Is(err, migrate.ErrOtherProgram):
		p.isLeftAlone = true
		return p, nil
	case !s.db.Shared(): // Open has the better explanation
		return p, cmp.Or(s.db.Open(ctx), err)
	default:
		return p, err
	}
}

func (d Deploy) compare(ctx context.Context, p *storePlan) (err error) {
	switch {
	case p.invalid != nil && p.source.Module == p.Module():
		return p.invalid
	case p.isUnchanged():
		p.last.declared = d.Declared
		p.next = p.last
		return nil
	}
	if p.pending, err = p.source.Pending(ctx); err != nil {
		return fmt.Errorf("cannot open the store of module %s: %w", p.Module(), err)
	}
	if err := p.compare(ctx, d.Accept); err != nil {
		return err
	}
	return compareApplied(ctx, p)
}
