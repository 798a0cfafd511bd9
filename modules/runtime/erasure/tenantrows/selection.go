package tenantrows

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/transport/status"
)

// selection is one tenant's rows of one table.
type selection struct {
	*table
	// filter returns a condition that an index on the tenant column can serve. Its parameter $1 takes argument.
	filter   func(alias string) string
	argument any
}

// fromWhere returns the clauses that select the rows under the alias t.
func (s selection) fromWhere() string { return " FROM " + s.source + " AS t WHERE " + s.filter("t") }

// find returns false if the tenant has no row in t. It fails if the column cannot tell the tenant from another, as 007 from 7.
func (s *schema) find(ctx context.Context, t *table, id string) (_ selection, hasRows bool, err error) {
	selected, isValid, err := s.selectTenant(ctx, t, id)
	if err != nil || !isValid {
		return selected, false, err
	}
	tenant, _ := t.tenantColumn()
	var stored string
	err = s.searchValue(ctx, &stored, "SELECT CAST("+tenant.of("t")+" AS text)"+selected.fromWhere()+" LIMIT 1", selected.argument)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return selected, false, nil
	case err != nil:
		return selected, false, fmt.Errorf("find the tenant's rows in the table %s: %w", t.Name, err)
	case stored != id:
		return selected, false, status.New(status.Conflict, unclearOwner,
			"the column %s of the table %s stores the tenant %s as %s, which may be another tenant: name the tenant as it is stored",
			tenant.name, t.Name, id, stored)
	}
	return selected, true, nil
}

// withoutIndex hides a condition from the planner, which then follows the statement's other conditions and its order.
func withoutIndex(condition string) string { return "CASE WHEN " + condition + " THEN true END" }
