package rowsecurity

import (
	"errors"
	"fmt"
	"holon/modules/runtime/db/portable"
	"maps"
	"slices"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltree"
	"holon/modules/runtime/db/tenanttables"
	"holon/transport/runtime/tenancy"
)

// Declarations say whose rows each table of a module has.
type Declarations struct {
	Tenant tenancy.Name
	// IsShared reports whether a table without a policy belongs to no tenant.
	IsShared func(table string) bool
	// Later is nil unless a later release has migrated the file. It then has the result of [ReadSaved], which overrides the rest.
	Later Saved
	// policies has the policies of each table by their names.
	policies map[string]map[string]*policy
}

// policy is a CREATE POLICY with all later changes.
type policy struct {
	using, check *tenanttables.Condition
	// isLimited is true for a policy that is restrictive, or only for some commands or roles.
	isLimited bool
}

// Follow applies the up section of the next migration to d.
func (d *Declarations) Follow(migration string) {
	if d.policies == nil {
		d.policies = make(map[string]map[string]*policy)
	}
	for _, sql := range sqlscan.Statements(migration) {
		statement, _ := sqltree.Parse(sql)
		verb, object := statement.At(0), statement.At(1)
		rest := statement.From(2).Skip("IF", "EXISTS", "ONLY")
		switch {
		case object.Is("POLICY"):
			d.followPolicy(verb, rest)
		case object.Is("TABLE") && verb.Is("DROP"):
			delete(d.policies, rest.NameAt(0))
		case object.Is("TABLE") && verb.Is("ALTER") && rest.At(1).Is("RENAME"):
			d.followRename(rest.NameAt(0), rest[2:].Skip("COLUMN"))
		}
	}
}

// followPolicy reads the rest of a statement, which is: name ON table [clauses].
func (d *Declarations) followPolicy(verb *sqltree.Node, rest sqltree.Nodes) {
	name, table, clauses := rest.NameAt(0), rest.NameAt(2), rest.From(3)
	if d.policies[table] == nil {
		d.policies[table] = make(map[string]*policy)
	}
	policies := d.policies[table]
	if verb.Is("CREATE") {
		policies[name] = &policy{}
	}
	p, exists := policies[name]
	switch {
	case !exists:
	case verb.Is("DROP"):
		delete(policies, name)
	case clauses.At(0).Is("RENAME"):
		delete(policies, name)
		policies[clauses.NameAt(2)] = p
	default:
		p.follow(clauses, table)
	}
}

func (p *policy) follow(clauses sqltree.Nodes, table string) {
	for _, clause := range clauses.Clauses("AS", "FOR", "TO", "USING", "WITH") {
		switch {
		case clause[0].Is("USING"):
			p.using = new(tenanttables.ParseCondition(clause[1:], table))
		case clause[0].Is("WITH"):
			p.check = new(tenanttables.ParseCondition(clause.From(2), table))
		case len(clause) != 2 || !clause[1].Is("PERMISSIVE", "ALL", "PUBLIC"):
			p.isLimited = true
		}
	}
}

// followRename reads the rest of a statement, which is: [column] TO name.
func (d *Declarations) followRename(table string, rest sqltree.Nodes) {
	policies := d.policies[table]
	if rest.At(0).Is("TO") {
		delete(d.policies, table)
		d.policies[rest.NameAt(1)] = policies
		return
	}
	for _, p := range policies {
		for _, c := range []*tenanttables.Condition{p.using, p.check} {
			if c != nil && c.Column == rest.NameAt(0) {
				c.Column = rest.NameAt(2)
			}
		}
	}
}

// policyOf returns the condition of a table, or nil. isShared is true if the table needs none.
func (d *Declarations) policyOf(table string) (c *tenanttables.Condition, isShared bool, err error) {
	if later, isSaved := d.Later[table]; isSaved {
		return later, later == nil, nil
	}
	c, err = d.conditionOf(table)
	return c, c == nil && err == nil && d.IsShared(table), err
}

// conditionOf returns the one condition of a table's policies. It is nil if the table has no policy. The error says why SQLite cannot
// enforce them.
func (d *Declarations) conditionOf(table string) (found *tenanttables.Condition, err error) {
	policies := d.policies[table]
	for _, name := range slices.Sorted(maps.Keys(policies)) {
		p := policies[name]
		switch {
		case p.isLimited:
			return nil, d.unenforceable(table, name, "it is restrictive, or only for some commands or roles")
		case p.using == nil || !isEnforceable(*p.using):
			return nil, d.unenforceable(table, name, "it is more than a comparison of a text, uuid or integer column with the tenant")
		case !p.using.IsTrue && p.using.Setting.Name != tenanttables.SettingOf(d.Tenant):
			return nil, d.unenforceable(table, name, "it reads the setting "+p.using.Setting.Name)
		case p.check != nil && *p.check != *p.using:
			return nil, d.unenforceable(table, name, "its WITH CHECK differs from its USING")
		case found != nil && *found != *p.using:
			return nil, errors.New(tenanttables.OverlapGap(table))
		}
		found = p.using
	}
	return found, nil
}

func isEnforceable(c tenanttables.Condition) bool {
	hasKnownType := isText(c.Setting) || slices.Contains(otherTypes, c.Setting.Type)
	return c.IsTrue || c.Column != "" && hasKnownType
}

func (d *Declarations) unenforceable(table, policy, reason string) error {
	return fmt.Errorf("SQLite cannot enforce the policy %s of the table %s, because %s: replace it with USING (COLUMN = current_setting(%s))",
		policy, table, reason, sqlconn.QuoteText(tenanttables.SettingOf(d.Tenant)))
}

// isText reports whether a setting is used as it is.
func isText(s tenanttables.Setting) bool {
	return slices.Contains([]string{"", "text", "varchar", "character varying"}, s.Type)
}

// otherTypes are the further types whose values SQLite compares as PostgreSQL does.
var otherTypes = []string{"uuid", "smallint", "integer", "int", "bigint", "int2", "int4", "int8"}

// castLike returns SQL that gives a text the type of a setting.
func castLike(s tenanttables.Setting, text string) string {
	if isText(s) {
		return text
	}
	return portable.Cast(text, s.Type)
}
