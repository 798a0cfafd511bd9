package replies

import (
	"net/url"
	"strings"

	"holon/modules/runtime/db/owntables"
	"holon/transport/runtime/tenancy"
)

// answerWithoutTenant is an SQL expression for the reply of a row whose subject has no tenant, and is empty for any other row.
const answerWithoutTenant = `CASE WHEN replace(subject, '` + tenancy.Separator + `', '') = subject THEN answer ELSE '' END`

// tenantErasure deletes a tenant's replies, claims and tags.
var tenantErasure = &owntables.Erasure{
	PrimaryKey: []string{"subject", "operation", "key"}, Columns: []string{"subject", answerWithoutTenant}, IsOf: isReplyOf,
	Statements: []owntables.Statement{owntables.DeleteFrom(defaultTable)},
}

// isReplyOf takes a subject and answerWithoutTenant. A reply from before the module had tenants has only a hash of its context values. So
// it is recognized if the tenant was its only value, or if it had none and the tenant is the first.
func isReplyOf(t owntables.Tenant, columns []string) bool {
	subject, answer := columns[0], columns[1]
	stored, isReply := ReadTrailer([]byte(answer))
	if t.Name == "" || !isReply || strings.HasPrefix(answer, erasedMark) {
		return t.OwnsKey(subject)
	}
	if stored.Values == 0 {
		return !t.FirstUntil.IsZero()
	}
	values, _ := url.ParseQuery(t.AddTo("")) // package tenancy has written it
	return stored.Values == hashOfValues(values)
}

// ModuleTable describes the table of [NewOnTable] for the erasure of a tenant. isOfModule is false if the store has holon's own table.
func (s *Store) ModuleTable() (t owntables.Table, isOfModule bool) {
	erasure := *tenantErasure
	erasure.Statements = []owntables.Statement{{Engines: owntables.Both, SQL: `DELETE FROM ` + s.table + ` WHERE ` + owntables.SelectedRows}}
	return owntables.Table{Name: s.table, Engines: owntables.Both, Erase: &erasure}, s.table != defaultTable
}
