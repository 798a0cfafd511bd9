package tenantrows

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
	"holon/transport/status"
)

const unclearOwner = "unclear_owner"

// Check returns status.Conflict with the reason unclear_owner unless [Delete] can remove each tenant's rows, and no others. The error names
// each table and its remedy. Check changes nothing.
func Check(ctx context.Context, db *moduledb.DB) error {
	if db.Tenant() == "" {
		return nil
	}
	ctx = db.Tenant().All().With(ctx)
	s, err := readSchema(ctx, db)
	if err != nil {
		return err
	}
	return s.check(ctx)
}

func (s *schema) check(ctx context.Context) error {
	gaps, err := s.allGaps(ctx)
	if err != nil {
		return fmt.Errorf("check the tables of the module %s: %w", s.db.Module(), err)
	}
	return s.refuse(gaps)
}

// checkFor also refuses an ID that a column cannot tell from another.
func (s *schema) checkFor(ctx context.Context, id string) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	for _, t := range s.owned {
		if _, _, err := s.find(ctx, t, id); err != nil {
			return err
		}
	}
	return nil
}

// refuse returns nil if there is no gap.
func (s *schema) refuse(gaps []string) error {
	if len(gaps) == 0 {
		return nil
	}
	return status.New(status.Conflict, unclearOwner, "the module %s cannot erase a tenant's rows: %s", s.db.Module(), strings.Join(gaps, "; "))
}

func (s *schema) allGaps(ctx context.Context) ([]string, error) {
	engineGaps, err := s.gaps(ctx, s.owned)
	if err != nil {
		return nil, err
	}
	routines, err := s.readRoutines(ctx)
	if err != nil {
		return nil, err
	}
	gaps := slices.Concat(s.ownerGaps(), s.keyGaps(), engineGaps, s.triggerGaps(routines))
	if len(engineGaps) > 0 { // the node may be unable to read the rows
		return gaps, nil
	}
	rowGaps, err := s.sharedRowGaps(ctx)
	return append(gaps, rowGaps...), err
}

func (s *schema) ownerGaps() (gaps []string) {
	for _, t := range s.tables {
		switch {
		case !t.isUnclear():
		case t.OwnerGap != "":
			gaps = append(gaps, t.OwnerGap)
		case len(t.OwnerColumns) == 0:
			gaps = append(gaps, tenanttables.UndeclaredGap(s.db.Tenant(), t.Name)+", or run the later release that has added the table")
		default:
			gaps = append(gaps, fmt.Sprintf("the policies of the table %s name several tenant columns (%s): keep the owner's, and move each other "+
				"column into a policy FOR SELECT", t.Name, strings.Join(t.OwnerColumns, ", ")))
		}
	}
	return gaps
}

// keyGaps describes each foreign key through which a shared row, or that of another tenant, can refer to a tenant's row.
func (s *schema) keyGaps() (gaps []string) {
	var keys []tenanttables.ForeignKey
	for _, parent := range s.owned {
		for _, k := range parent.references {
			switch {
			case k.child.isOwned():
				keys = append(keys, k.declaration(parent))
			case !k.child.isUnclear():
				gaps = append(gaps, fmt.Sprintf("%s lets a shared row refer to a tenant's row in %s, which could not go without changing it: "+
					"give %s a tenant column with a policy, or drop the key", k.declaration(parent), parent.Name, k.child.Name))
			}
		}
	}
	return append(gaps, tenanttables.KeyGaps(keys)...)
}

func (k foreignKey) declaration(parent *table) tenanttables.ForeignKey {
	fold := func(names []string) []string { return strings.Split(sqlscan.Fold(strings.Join(names, "\n")), "\n") }
	declared := tenanttables.ForeignKey{
		Table: k.child.Name, Columns: fold(k.columns),
		Parent: parent.Name, ParentColumns: fold(k.parentColumns), ParentTenantColumn: parent.OwnerColumns[0],
	}
	if k.child.isOwned() {
		declared.TenantColumn = k.child.OwnerColumns[0]
	}
	return declared
}

// sharedRowGaps describes each key through which a row without a tenant refers to a tenant's row. A key that has the tenant column ignores
// such a row, so only the rows can tell.
func (s *schema) sharedRowGaps(ctx context.Context) (gaps []string, err error) {
	for _, parent := range s.owned {
		parentTenant, _ := parent.tenantColumn()
		for _, k := range parent.references {
			declared := k.declaration(parent)
			childTenant, isOwned := k.child.tenantColumn()
			if !isOwned || slices.Contains(declared.Columns, declared.TenantColumn) {
				continue
			}
			query := fmt.Sprintf(`SELECT EXISTS (SELECT 1 FROM %s AS child JOIN %s AS parent ON %s WHERE %s IS NULL AND %s IS NOT NULL)`,
				k.child.source, parent.source, k.joinCondition(), childTenant.of("child"), parentTenant.of("parent"))
			var exists bool
			if err := s.searchValue(ctx, &exists, query); err != nil {
				return nil, err
			}
			if exists {
				gaps = append(gaps, fmt.Sprintf("through %s, a row without a tenant refers to a tenant's row in %s: give that row its tenant, "+
					"or clear the reference", declared, parent.Name))
			}
		}
	}
	return gaps, nil
}
