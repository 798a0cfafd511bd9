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

	"holon/modules/storage"
	"holon/transport/shape"
)

// maxReleases is how many releases a record remembers. An older one no longer counts as going back.
const maxReleases = 200

// record is the row of the table holon_release. Its JSON is the column history, so only add fields. Once a Store has it, it does not change.
type record struct {
	shape.History
	// Module is the name of the module, and Release the version of the program, when the record was saved.
	Module  string `json:"module"`
	Release string `json:"release,omitempty"`
	// FormerNames are the other names that the module has had.
	FormerNames []string `json:"former_names,omitempty"`
	// Releases identifies the releases that have started here, in the order of their first starts. Last is the one that has saved the record.
	Releases []string `json:"releases"`
	Last     string   `json:"last"`
	// Moves are the handlers of the module's topics that have had several names.
	Moves     []move                    `json:"moves,omitempty"`
	Schedules map[string]scheduleRecord `json:"schedules,omitempty"`
	// Park and Rekey are left for the takeover. Park lists topics and subscribers whose deliveries nothing handles any more. Rekey lists the
	// topics whose timers need new keys.
	Park  [][2]string `json:"park,omitempty"`
	Rekey []string    `json:"rekey,omitempty"`

	// digest changes with anything that a start must look at. declared is nil if the record was read by a release with the same digest.
	digest   string
	declared *Declarations
}

// move lists the subscribers that have had one handler of a topic.
type move struct {
	Topic string   `json:"topic"`
	Names []string `json:"names"`
	// Current is the name under which deliveries are stored. LastID is the last event before that name has changed.
	Current string `json:"current"`
	LastID  string `json:"last_id,omitempty"`
}

// ownName returns the subscriber that has the handler in a release, or else the current one.
func (m move) ownName(d *Declarations) string {
	own := without(m.Names, without(m.Names, d.Topics[m.Topic].Subscribers))
	if len(own) == 0 || slices.Contains(own, m.Current) {
		return m.Current
	}
	return own[0]
}

// scheduleRecord is a schedule's time zone and cron expression, and the name of its rows.
type scheduleRecord struct {
	Times    string `json:"times"`
	StoredAs string `json:"stored_as"`
}

// readRecord returns the record of a database, or nil if no release has saved one. db must come from u.
func readRecord(ctx context.Context, u storage.Unopened, db storage.DBTX, ownDigest string) (*record, error) {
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

func (r *record) save(ctx context.Context, u storage.Unopened, tx storage.DBTX) error {
	history, historyErr := json.Marshal(r)
	declared, err := json.Marshal(r.declared)
	if err = errors.Join(historyErr, err); err == nil {
		_, err = tx.ExecContext(ctx, u.Qualify(`INSERT INTO {holon_release} (one, digest, history, declared) VALUES (1, $1, $2, $3)
			ON CONFLICT (one) DO UPDATE SET digest = excluded.digest, history = excluded.history, declared = excluded.declared`),
			r.digest, string(history), string(declared))
	}
	return err
}

// isBefore reports whether a release had its first start here before the last release had.
func (r *record) isBefore(release string) bool {
	i := slices.Index(r.Releases, release)
	return i >= 0 && i < slices.Index(r.Releases, r.Last)
}

// successor returns the record of the release that follows r. findings are the results of Compare, and accepted the setting accept.
func (r *record) successor(own binary, findings []Finding, accepted []string) *record {
	renamed, goesBack := renamingBetween(r.declared, own.declared), r.isBefore(own.id)
	next := &record{
		History: shape.History{Removed: renameKeys(renamed, r.Removed), Contracts: renameKeys(renamed, r.Contracts)},
		Module:  own.module, Release: own.version, Releases: r.Releases, Last: own.id, digest: own.digest, declared: own.declared,
		Schedules: matchSchedules(r.Schedules, own.schedules, renamed), Rekey: slices.Clone(r.Rekey),
	}
	if !slices.Contains(r.Releases, own.id) {
		next.Releases = append(slices.Clone(r.Releases[max(len(r.Releases)-maxReleases, 0):]), own.id)
	}
	for name, m := range own.declared.Modules {
		if version := shape.Digest(m.Methods); len(m.Methods) > 0 && next.Contracts[name][version] == 0 {
			versions := map[string]int64{version: time.Now().UnixMilli()}
			maps.Copy(versions, next.Contracts[name])
			next.Contracts[name] = versions
		}
	}
	for _, m := range r.Moves {
		// A subscriber that gets the topic again, beside its successor, has a new handler.
		m.Topic = renamed.apply(m.Topic)
		m.Names = without(m.Names, without(own.declared.Topics[m.Topic].Subscribers, []string{m.ownName(own.declared)}))
		next.Moves = append(next.Moves, m)
	}
	next.Park = slices.DeleteFunc(slices.Clone(r.Park), func(p [2]string) bool { // what this release handles again
		topic, isDeclared := own.declared.Topics[p[0]]
		return isDeclared && (p[1] == "" || slices.Contains(topic.Subscribers, p[1]))
	})
	if !goesBack {
		next.forgetReturnedFields()
	}
	for _, f := range findings {
		next.apply(f, goesBack, slices.Contains(accepted, f.Name))
	}
	for subject, paths := range next.Removed { // an operator may also accept a loss after the deploy, when an event waits
		next.Removed[subject] = slices.Clone(paths)
		for i, path := range paths {
			if slices.Contains(accepted, fieldFinding(noWork, subject, shape.Names([]string{path}), "").Name) {
				next.Removed[subject][i] = shape.AcceptedPrefix + path
			}
		}
	}
	return next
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

// apply records what follows from a finding.
func (r *record) apply(f Finding, goesBack, isAccepted bool) {
	switch {
	case f.paths != nil && !goesBack:
		for _, path := range f.paths {
			if isAccepted && f.Level != Handled {
				path = shape.AcceptedPrefix + path
			}
			r.Removed[f.subject] = append(without(r.Removed[f.subject], []string{path}), path)
		}
	case f.Module != r.Module:
	case f.kind == keyChanged:
		r.Rekey = append(without(r.Rekey, []string{f.subject}), f.subject)
	case (f.kind == handlerRemoved || f.kind == topicRemoved) && !goesBack:
		r.Park = append(r.Park, [2]string{f.subject, f.subscriber})
	case f.kind == handlerMoved:
		i := slices.IndexFunc(r.Moves, func(m move) bool { return m.Topic == f.subject && slices.Contains(m.Names, f.subscriber) })
		if i < 0 {
			i, r.Moves = len(r.Moves), append(r.Moves, move{Topic: f.subject, Names: []string{f.subscriber}, Current: f.subscriber})
		}
		r.Moves[i].Names = append(without(r.Moves[i].Names, []string{f.successor}), f.successor)
	}
}

// matchSchedules returns the records of a release's schedules. A new schedule takes the rows of one that is gone if it has the same name in a
// renamed module, if it has the same times, or if there is no other pair.
func matchSchedules(before map[string]scheduleRecord, times map[string]string, renamed renaming) map[string]scheduleRecord {
	after, gone, added := make(map[string]scheduleRecord), without(sortedKeys(before), sortedKeys(times)), without(sortedKeys(times), sortedKeys(before))
	storedAs := make(map[string]string)
	for name := range times {
		storedAs[name] = before[name].StoredAs
	}
	for _, isPair := range []func(from, to string) bool{
		func(from, to string) bool { return renamed.apply(from) == to },
		func(from, to string) bool { return before[from].Times == times[to] },
		func(_, _ string) bool { return len(gone) == 1 && len(added) == 1 },
	} {
		for _, from := range slices.Clone(gone) {
			if i := slices.IndexFunc(added, func(to string) bool { return isPair(from, to) }); i >= 0 {
				storedAs[added[i]] = before[from].StoredAs
				gone, added = without(gone, []string{from}), slices.Delete(added, i, i+1)
			}
		}
	}
	for name := range times {
		unused := name
		for slices.Contains(slices.Collect(maps.Values(storedAs)), unused) { // a renamed schedule has the rows of that name
			unused += "'"
		}
		after[name] = scheduleRecord{Times: times[name], StoredAs: cmp.Or(storedAs[name], unused)}
	}
	return after
}
