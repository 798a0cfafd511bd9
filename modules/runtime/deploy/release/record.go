package release

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/work/replies"
	"holon/transport/runtime/encoding/shape"
)

// maxReleases is how many releases a record remembers. An older one no longer counts as going back.
const maxReleases = 200

// record is the row of the table holon_release. Its JSON is the column history, so only add fields. Once a Store has it, it does not change.
type record struct {
	shape.History
	// Module is the name of the module, and Release the version of the program, when the record was saved.
	Module  string `json:"module"`
	Release string `json:"release,omitempty"`
	// HasDetails is false if release 0.5 of holon has saved the record, so that its declarations lack their details.
	HasDetails bool `json:"details,omitempty"`
	// FormerNames are the other names that the module has had.
	FormerNames []string `json:"former_names,omitempty"`
	// SeedModule is the module's name in the idempotency keys of its flows. A rename leaves it as it is. If it is empty, Module applies.
	SeedModule string `json:"seed_module,omitempty"`
	// Renamed maps the other names that any module of the program has had to its present one.
	Renamed renaming `json:"renamed,omitempty"`
	// Releases identifies the releases that have started here, in the order of their first starts. Last is the one that has saved the record.
	Releases []string `json:"releases"`
	Last     string   `json:"last"`
	// Forgotten counts the releases before those in Releases.
	Forgotten int `json:"forgotten,omitempty"`
	// Migrations are the module's own. Release 0.5 records none.
	Migrations []migrationRecord `json:"migrations,omitempty"`
	// KnownMigrations has, by number, the fingerprints of the migrations with which a release has started here. Each has run, or was
	// accepted. Releases up to 0.6 record none.
	KnownMigrations map[int64][]string `json:"known_migrations,omitempty"`
	// Replaced lists, by topic, the subscribers that have lost or gained it in one release without a known move. They may do the same work.
	Replaced map[string][]string `json:"replaced,omitempty"`
	// Moves are the handlers of the module's topics that have had several names.
	Moves     []move                    `json:"moves,omitempty"`
	Schedules map[string]scheduleRecord `json:"schedules,omitempty"`
	// Calls lets a repeated request find the reply that another release has stored.
	Calls   replies.History `json:"calls,omitzero"`
	Brokers Brokers         `json:"brokers,omitzero"`
	// Park and Rekey are left for the takeover. Park lists topics and subscribers whose deliveries nothing handles any more. Rekey lists the
	// topics whose timers need new keys.
	Park  [][2]string `json:"park,omitempty"`
	Rekey []string    `json:"rekey,omitempty"`
	// OldKeys names the findings about keys that an operator has accepted. Stored keys that differ then no longer fail a check.
	OldKeys []string `json:"old_keys,omitempty"`

	// digest changes with anything that a start must look at. declared is nil if the record was read by a release with the same digest.
	digest   string
	declared *Declarations
	// tenantChange is left for the takeover, which saves the record only together with it. It is nil if the tenants are declared as before.
	tenantChange *tenantChange
}

// move lists the subscribers that have had one handler of a topic.
type move struct {
	Topic string   `json:"topic"`
	Names []string `json:"names"`
	// Current is the name under which deliveries are stored. LastID is the last event before that name has changed.
	Current string `json:"current"`
	LastID  string `json:"last_id,omitempty"`
}

// has reports whether a subscriber has had the handler.
func (m move) has(subscriber string) bool { return slices.Contains(m.Names, subscriber) }

// ownName returns the subscriber that has the handler in a release, or else the current one.
func (m move) ownName(d *Declarations) string {
	subscribers := slices.Concat(d.Topics[m.Topic].Subscribers, d.Topics[m.Topic].replyErasers)
	if m.has(m.Current) && slices.Contains(subscribers, m.Current) {
		return m.Current
	}
	for _, name := range m.Names {
		if slices.Contains(subscribers, name) {
			return name
		}
	}
	return m.Current
}

// scheduleRecord is a schedule's time zone and cron expression, and the name of its rows.
type scheduleRecord struct {
	Times    string `json:"times"`
	StoredAs string `json:"stored_as"`
}

// readRecord returns the record of a database, or nil if no release has saved one. db must come from u.
func readRecord(ctx context.Context, u migrate.Unopened, db sqlconn.DBTX, ownDigest string) (*record, error) {
	if found, err := u.HasTable(ctx, db, recordTable); err != nil || !found {
		return nil, err
	}
	var r record
	var history, declared string
	err := db.QueryRowContext(ctx, u.Qualify(`SELECT digest, history, CASE WHEN digest = $1 THEN 'null' ELSE declared END FROM {holon_release}`), ownDigest).
		Scan(&r.digest, &history, &declared)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil //nolint:nilnil // a start has failed before it saved the record
	}
	if err == nil {
		err = errors.Join(json.Unmarshal([]byte(history), &r), json.Unmarshal([]byte(declared), &r.declared))
	}
	if err != nil {
		return nil, fmt.Errorf("read the table holon_release of module %s: %w", u.Module, err)
	}
	return &r, nil
}

func (r *record) save(ctx context.Context, u migrate.Unopened, tx sqlconn.DBTX) error {
	history, err := json.Marshal(r)
	if err != nil {
		return err
	}
	declared, err := json.Marshal(r.declared)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, u.Qualify(`INSERT INTO {holon_release} (one, digest, history, declared) VALUES (1, $1, $2, $3)
		ON CONFLICT (one) DO UPDATE SET digest = excluded.digest, history = excluded.history, declared = excluded.declared`),
		r.digest, string(history), string(declared))
	return err
}

// isBefore reports whether a release had its first start here before the last release had.
func (r *record) isBefore(release string) bool {
	i := slices.Index(r.Releases, release)
	return i >= 0 && i < slices.Index(r.Releases, r.Last)
}

// number returns the position of the last release among all that have started here, counted from 1.
func (r *record) number() int { return r.Forgotten + max(slices.Index(r.Releases, r.Last), 0) + 1 }

// renamedModules returns r.Renamed, with the renames that release 0.5 of holon has recorded in other fields.
func (r *record) renamedModules() renaming {
	all := renaming{}
	for name, m := range r.declared.Modules {
		if m.RenamedFrom != "" {
			all[m.RenamedFrom] = name
		}
	}
	for _, name := range r.FormerNames {
		all[name] = r.Module
	}
	maps.Copy(all, r.Renamed)
	return all
}

// successor returns the record of the release that follows r. findings are the results of Compare, and accepted the setting accept.
func (r *record) successor(own binary, findings []Finding, accepted []string) *record {
	renamed := renamingBetween(r.declared, own.declared)
	next := &record{
		History:    shape.History{Removed: renameKeys(renamed, r.Removed), Contracts: renameKeys(renamed, r.Contracts)},
		Module:     own.module,
		SeedModule: cmp.Or(r.SeedModule, r.Module, own.module),
		Release:    own.version,
		Releases:   r.releasesWith(own.id),
		HasDetails: true,
		Last:       own.id,
		Renamed:    r.Renamed.followedBy(renamed),
		Replaced:   renameKeys(renamed, r.Replaced),
		Moves:      r.movesIn(own.declared, renamed),
		Schedules:  matchSchedules(r.Schedules, own.schedules, renamed),
		Brokers:    own.brokers(),
		Park:       r.unhandledIn(own.declared),
		Rekey:      slices.Clone(r.Rekey),
		digest:     own.digest,
		declared:   own.declared,
	}
	next.Forgotten = r.Forgotten + max(slices.Index(r.Releases, next.Releases[0]), 0)
	next.Calls = r.Calls.AfterDeploy(r.declared.Modules[r.Module].Methods, own.declared.Modules[own.module].Methods, renamed, time.Now())
	for _, name := range slices.Concat(r.OldKeys, accepted) {
		if strings.HasSuffix(name, ":key") {
			next.OldKeys = withLast(next.OldKeys, renamed.apply(name))
		}
	}
	next.addContractVersions()
	goesBack := r.isBefore(own.id)
	if !goesBack {
		next.forgetReturnedFields()
	}
	for _, f := range findings {
		next.apply(f, goesBack, slices.Contains(accepted, f.Name))
		next.noteReplacement(f)
	}
	next.markAcceptedLosses(accepted)
	return next
}

// releasesWith returns r.Releases with a release that starts now.
func (r *record) releasesWith(release string) []string {
	if slices.Contains(r.Releases, release) {
		return r.Releases
	}
	forgotten := max(len(r.Releases)-maxReleases, 0)
	return append(slices.Clone(r.Releases[forgotten:]), release)
}

// movesKnownTo returns r.Moves if a release has run here before. A new release may use a former subscriber's name for other work.
func (r *record) movesKnownTo(release string) []move {
	if !slices.Contains(r.Releases, release) {
		return nil
	}
	return r.Moves
}

// storedSubscriber returns the name under which a subscriber's deliveries of a topic are stored. It differs until a takeover has finished.
func (r *record) storedSubscriber(topic, subscriber string) string {
	for _, m := range r.Moves {
		if m.Topic == topic && m.has(subscriber) {
			return m.Current
		}
	}
	return subscriber
}

// movesIn returns r.Moves as they apply to another release.
func (r *record) movesIn(d *Declarations, renamed renaming) (moves []move) {
	for _, m := range r.Moves {
		m.Topic = renamed.apply(m.Topic)
		// A subscriber that gets the topic again, beside its successor, has a new handler.
		withOtherHandlers := without(d.Topics[m.Topic].Subscribers, []string{m.ownName(d)})
		m.Names = without(m.Names, withOtherHandlers)
		moves = append(moves, m)
	}
	return moves
}

// unhandledIn returns r.Park without the deliveries that another release handles again.
func (r *record) unhandledIn(d *Declarations) [][2]string {
	isHandled := func(entry [2]string) bool {
		topic, isDeclared := d.Topics[entry[0]]
		if !isDeclared {
			return false
		}
		subscriber := entry[1]
		return subscriber == "" || slices.Contains(topic.Subscribers, subscriber)
	}
	return slices.DeleteFunc(slices.Clone(r.Park), isHandled)
}

// addContractVersions notes the time for each module whose methods have a form that the record has not seen yet.
func (r *record) addContractVersions() {
	for name, m := range r.declared.Modules {
		version := shape.Digest(m.Methods)
		isKnown := r.Contracts[name][version] != 0
		if len(m.Methods) == 0 || isKnown {
			continue
		}
		versions := map[string]int64{version: time.Now().UnixMilli()}
		maps.Copy(versions, r.Contracts[name])
		r.Contracts[name] = versions
	}
}

// forgetReturnedFields takes the fields that this release has again off the list of removed ones.
func (r *record) forgetReturnedFields() {
	for subject, paths := range r.Removed {
		if t := r.declared.types[subject]; t != nil {
			r.Removed[subject] = slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
				return shape.JSON.FieldsOf(t)[strings.TrimPrefix(path, shape.AcceptedPrefix)] != ""
			})
		}
	}
}

// markAcceptedLosses marks the removed fields that the setting accept names. An operator may also accept a loss after the deploy, when an
// event waits.
func (r *record) markAcceptedLosses(accepted []string) {
	for subject, paths := range r.Removed {
		r.Removed[subject] = slices.Clone(paths)
		for i, path := range paths {
			loss := fieldFinding(noWork, subject, shape.Names([]string{path}), "")
			if slices.Contains(accepted, loss.Name) {
				r.Removed[subject][i] = shape.AcceptedPrefix + path
			}
		}
	}
}

// apply records what follows from a finding.
func (r *record) apply(f Finding, goesBack, isAccepted bool) {
	losesHandler := f.kind == handlerRemoved || f.kind == topicRemoved
	switch {
	case f.paths != nil && !goesBack:
		for _, path := range f.paths {
			if isAccepted && f.Level != Handled {
				path = shape.AcceptedPrefix + path
			}
			r.Removed[f.subject] = withLast(r.Removed[f.subject], path)
		}
	case f.Module != r.Module:
	case f.kind == keyChanged:
		r.Rekey = withLast(r.Rekey, f.subject)
	case losesHandler && !goesBack:
		r.Park = append(r.Park, [2]string{f.subject, r.storedSubscriber(f.subject, f.subscriber)})
	case f.kind == handlerMoved:
		m := r.findOrAddMove(f.subject, f.subscriber)
		m.Names = withLast(m.Names, f.successor)
	}
}

// noteReplacement adds the subscribers of a finding to r.Replaced, if it is about a handler that others may have replaced.
func (r *record) noteReplacement(f Finding) {
	if f.Module != r.Module || len(f.newSubscribers) == 0 {
		return
	}
	names := slices.Concat(r.Replaced[f.subject], f.newSubscribers, []string{f.subscriber})
	slices.Sort(names)
	r.Replaced[f.subject] = slices.Compact(names)
}

// findOrAddMove returns the move of the handler that a subscriber has for a topic.
func (r *record) findOrAddMove(topic, subscriber string) *move {
	for i, m := range r.Moves {
		if m.Topic == topic && m.has(subscriber) {
			return &r.Moves[i]
		}
	}
	r.Moves = append(r.Moves, move{Topic: topic, Names: []string{subscriber}, Current: subscriber})
	return &r.Moves[len(r.Moves)-1]
}

// withLast returns a copy of list that has an element once, at its end.
func withLast(list []string, element string) []string {
	return append(without(list, []string{element}), element)
}

// matchSchedules returns the records of a release's schedules.
func matchSchedules(before map[string]scheduleRecord, times map[string]string, renamed renaming) map[string]scheduleRecord {
	storedAs := inheritedRows(before, times, renamed)
	inherited := slices.Collect(maps.Values(storedAs))
	after := make(map[string]scheduleRecord)
	for name := range times {
		unused := name
		for slices.Contains(inherited, unused) { // a renamed schedule has the rows of that name
			unused += "'"
		}
		after[name] = scheduleRecord{Times: times[name], StoredAs: cmp.Or(storedAs[name], unused)}
	}
	return after
}

// inheritedRows returns the name of the existing rows of each schedule, or "" if it has none. A new schedule takes the rows of one that is
// gone if it has the same name in a renamed module, if it has the same times, or if there is no other pair.
func inheritedRows(before map[string]scheduleRecord, times map[string]string, renamed renaming) map[string]string {
	storedAs := make(map[string]string)
	for name := range times {
		storedAs[name] = before[name].StoredAs
	}
	gone := without(sortedKeys(before), sortedKeys(times))
	added := without(sortedKeys(times), sortedKeys(before))
	isRenamed := func(from, to string) bool { return renamed.apply(from) == to }
	hasSameTimes := func(from, to string) bool { return before[from].Times == times[to] }
	isOnlyPair := func(_, _ string) bool { return len(gone) == 1 && len(added) == 1 }
	for _, isPair := range []func(from, to string) bool{isRenamed, hasSameTimes, isOnlyPair} {
		for _, from := range slices.Clone(gone) {
			i := slices.IndexFunc(added, func(to string) bool { return isPair(from, to) })
			if i < 0 {
				continue
			}
			storedAs[added[i]] = before[from].StoredAs
			gone = without(gone, []string{from})
			added = slices.Delete(added, i, i+1)
		}
	}
	return storedAs
}
