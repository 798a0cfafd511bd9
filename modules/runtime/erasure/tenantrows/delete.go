package tenantrows

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqldriver"
	"holon/modules/runtime/db/write"
	"holon/transport/status"
)

const (
	// maxRounds limits how often tables are emptied again, after triggers have written to them.
	maxRounds = 8
	// A table is searched at most maxSearches times in a round, each time for the keys of at least minKeysPerSearch rows.
	maxSearches      = 16
	minKeysPerSearch = 50_000
	// The number of rows in a transaction adapts, so that other writes wait for about batchDuration.
	batchDuration = 25 * time.Millisecond
	minBatchRows  = 16
	maxBatchRows  = 4096
)

// Delete removes the tenant's rows in short transactions, and returns their number when none is left. It can be repeated after any error.
// It first runs [Check]. It fails with the reason rows_remain if triggers keep rows, or write new ones for ever.
func Delete(ctx context.Context, db *moduledb.DB, id string) (rows int64, err error) {
	if db.Tenant() == "" {
		return 0, nil
	}
	ctx = write.MarkFreeing(db.Tenant().All().With(ctx))
	s, err := readSchema(ctx, db)
	if err != nil {
		return 0, err
	}
	if err := s.checkFor(ctx, id); err != nil {
		return 0, err
	}
	d := deletion{schema: s, id: id}
	if err := d.empty(ctx, groupsOf(s.owned)); err != nil {
		return d.deleted, err
	}
	return d.deleted, s.removeCopies(ctx, s.owned)
}

// deletion is one call of [Delete].
type deletion struct {
	*schema
	id      string
	deleted int64
	// batchRows is the size of the next transaction.
	batchRows int
}

// row identifies a row by the texts of its table's key.
type row struct {
	from *selection
	key  []string
}

// batch is the rows of one transaction. Each follows those that refer to it, unless they form a cycle.
type batch struct {
	rows     []row
	hasCycle bool
}

// empty repeats until it finds no row in the groups, because deleting from one may fire a trigger that writes to another.
func (d *deletion) empty(ctx context.Context, groups []*group) error {
	var found []*selection
	for range maxRounds {
		found = nil
		for _, g := range groups {
			selections, err := d.deleteGroup(ctx, g)
			if err != nil {
				return err
			}
			found = append(found, selections...)
		}
		if len(found) == 0 {
			return nil
		}
	}
	return status.New(status.Conflict, "rows_remain", "in the module %s, the tenant still has rows in %s after %d rounds of deleting them: "+
		"change the trigger that keeps these rows or writes them again", d.db.Module(), namesOf(found), maxRounds)
}

// deleteGroup returns the tables in which it has found rows.
func (d *deletion) deleteGroup(ctx context.Context, g *group) (found []*selection, err error) {
	for _, t := range g.tables {
		selected, hasRows, err := d.find(ctx, t, d.id)
		if err != nil {
			return nil, err
		}
		if hasRows {
			found = append(found, &selected)
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	if err := d.empty(ctx, g.children); err != nil {
		return nil, err
	}
	d.batchRows = minBatchRows
	if g.hasCycle {
		err = d.deleteLinked(ctx, found)
	} else {
		err = d.deleteUnlinked(ctx, found[0])
	}
	if err != nil {
		return nil, fmt.Errorf("delete the tenant's rows of %s in the module %s: %w", namesOf(found), d.db.Module(), err)
	}
	return found, nil
}

// deleteUnlinked deletes rows that do not refer to each other.
func (d *deletion) deleteUnlinked(ctx context.Context, s *selection) error {
	var count int
	if err := d.searchValue(ctx, &count, "SELECT count(*)"+s.fromWhere(), s.argument); err != nil {
		return err
	}
	limit := max(minKeysPerSearch, count/maxSearches+1)
	for left := count; left > 0; left -= limit {
		rows, err := d.readRows(ctx, s, " LIMIT "+strconv.Itoa(limit))
		if err != nil {
			return err
		}
		if err := d.deleteInOrder(ctx, rows, make([][]int, len(rows))); err != nil {
			return err
		}
	}
	return nil
}

// deleteLinked deletes rows that may refer to each other. It needs all their keys in memory, to find an order.
func (d *deletion) deleteLinked(ctx context.Context, selections []*selection) error {
	var rows []row
	for _, s := range selections {
		more, err := d.readRows(ctx, s, "")
		if err != nil {
			return err
		}
		rows = append(rows, more...)
	}
	children, err := d.readChildren(ctx, selections, rows)
	if err != nil {
		return err
	}
	return d.deleteInOrder(ctx, rows, children)
}

func (d *deletion) readRows(ctx context.Context, s *selection, limit string) (rows []row, err error) {
	key := make([]string, len(s.key))
	query := "SELECT " + listOf("t", s.key, d.keyText) + s.fromWhere() + limit
	err = d.searchRows(ctx, query, []any{s.argument}, pointersTo(key), func() { rows = append(rows, row{s, slices.Clone(key)}) })
	return rows, err
}

// readChildren returns for each row the numbers of the rows that refer to it.
func (d *deletion) readChildren(ctx context.Context, selections []*selection, rows []row) ([][]int, error) {
	type identity struct {
		table *table
		key   string
	}
	identify := func(t *table, key []string) identity { return identity{t, fmt.Sprintf("%q", key)} }
	numbers := make(map[identity]int, len(rows))
	for i, r := range rows {
		numbers[identify(r.from.table, r.key)] = i
	}
	children := make([][]int, len(rows))
	for _, parent := range selections {
		for _, k := range parent.references {
			at := slices.IndexFunc(selections, func(s *selection) bool { return s.table == k.child })
			if at < 0 {
				continue
			}
			child := selections[at]
			query := fmt.Sprintf("SELECT %s, %s FROM %s AS child CROSS JOIN %s AS parent WHERE %s AND %s",
				listOf("child", child.key, d.keyText), listOf("parent", parent.key, d.keyText),
				child.source, parent.source, k.joinCondition(), child.filter("child"))
			keys := make([]string, len(child.key)+len(parent.key))
			err := d.searchRows(ctx, query, []any{child.argument}, pointersTo(keys), func() {
				childNumber, hasChild := numbers[identify(child.table, keys[:len(child.key)])]
				parentNumber, hasParent := numbers[identify(parent.table, keys[len(child.key):])]
				if hasChild && hasParent {
					children[parentNumber] = append(children[parentNumber], childNumber)
				}
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return children, nil
}

// deleteInOrder keeps the rows of a cycle in one transaction, however many they are.
func (d *deletion) deleteInOrder(ctx context.Context, rows []row, children [][]int) error {
	var b batch
	groups := childrenFirst(children)
	for i, members := range groups {
		b.hasCycle = b.hasCycle || len(members) > 1
		for _, member := range members {
			b.rows = append(b.rows, rows[member])
		}
		if len(b.rows) < d.batchRows && i < len(groups)-1 {
			continue
		}
		if err := d.deleteBatch(ctx, b); err != nil {
			return err
		}
		b = batch{}
	}
	return nil
}

func (d *deletion) deleteBatch(ctx context.Context, b batch) error {
	var deleted int64
	var duration time.Duration
	err := transact(ctx, d.sql, func(ctx context.Context) (err error) {
		began := time.Now()
		deleted, err = d.deleteRows(ctx, d.id, b)
		duration = time.Since(began)
		return err
	})
	if err != nil {
		return err
	}
	d.deleted += deleted
	if duration < batchDuration {
		d.batchRows = min(d.batchRows*2, maxBatchRows)
	} else {
		d.batchRows = max(d.batchRows/2, minBatchRows)
	}
	return nil
}

// transact uses the lowest isolation, at which the transactions of other tenants meet no conflict with it.
func transact(ctx context.Context, db *sql.DB, fn func(context.Context) error) error {
	return db.Driver().(*sqldriver.Handle).Transact(ctx, sql.LevelReadCommitted, fn)
}

func namesOf(selections []*selection) string {
	var names []string
	for _, s := range selections {
		names = append(names, s.Name)
	}
	return strings.Join(names, ", ")
}
