package tenanttables

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ForeignKey is a key of Table that refers to Parent. A table that all tenants share has no tenant's column.
type ForeignKey struct {
	Table, Parent                    string
	Columns, ParentColumns           []string
	TenantColumn, ParentTenantColumn string
	// SetsNull is true if an action of the key sets all its columns to NULL.
	SetsNull bool
}

// KeyGaps describes each key that could join the rows of two tenants, or take a row from its tenant. A key ignores policies, both as it
// checks a row and as it cascades.
func KeyGaps(keys []ForeignKey) (gaps []string) {
	for _, k := range keys {
		switch {
		case k.SetsNull && slices.Contains(k.Columns, k.TenantColumn):
			gaps = append(gaps, fmt.Sprintf("%s would set the tenant's column to NULL: move SET NULL to a second key that lacks that column, "+
				"and make this one DEFERRABLE INITIALLY DEFERRED", k))
		case k.ParentTenantColumn == "", slices.ContainsFunc(keys, k.isKeptToTenantBy):
		case k.SetsNull:
			gaps = append(gaps, fmt.Sprintf("%s can refer to another tenant's row: add the second key %s DEFERRABLE INITIALLY DEFERRED, "+
				"and a unique index on the columns that it refers to", k, k.withTenant()))
		default:
			gaps = append(gaps, fmt.Sprintf("%s can refer to another tenant's row: make it %s with the same actions, "+
				"and add a unique index on the columns that it refers to", k, k.withTenant()))
		}
	}
	return gaps
}

func (k ForeignKey) String() string {
	return fmt.Sprintf("the foreign key (%s) of the table %s", strings.Join(k.Columns, ", "), k.Table)
}

// isKeptToTenantBy reports whether another key, or k itself, has all columns of k and also those of the tenant.
func (k ForeignKey) isKeptToTenantBy(other ForeignKey) bool {
	if other.Table != k.Table || other.Parent != k.Parent {
		return false
	}
	pairs := other.pairs()
	own, hasTenant := pairs[k.ParentTenantColumn]
	if !hasTenant || k.TenantColumn != "" && own != k.TenantColumn {
		return false
	}
	pairsOfK := k.pairs()
	pairsOfK[k.ParentTenantColumn] = cmp.Or(pairsOfK[k.ParentTenantColumn], own)
	return maps.Equal(pairs, pairsOfK)
}

// pairs returns the key's columns by those that they refer to.
func (k ForeignKey) pairs() map[string]string {
	pairs := make(map[string]string)
	for i, parentColumn := range k.ParentColumns {
		pairs[parentColumn] = k.Columns[i]
	}
	return pairs
}

// withTenant returns the SQL of a key like k that pairs the tenant's columns.
func (k ForeignKey) withTenant() string {
	own := cmp.Or(k.TenantColumn, k.ParentTenantColumn)
	columns, parentColumns := slices.Clone(k.Columns), slices.Clone(k.ParentColumns)
	if at := slices.Index(parentColumns, k.ParentTenantColumn); at >= 0 {
		columns[at] = own
	} else {
		columns = slices.Insert(columns, 0, own)
		parentColumns = slices.Insert(parentColumns, 0, k.ParentTenantColumn)
	}
	return fmt.Sprintf("FOREIGN KEY (%s) REFERENCES %s (%s)", strings.Join(columns, ", "), k.Parent, strings.Join(parentColumns, ", "))
}
