package rowsecurity

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqltree"
)

// trigger is a trigger of the file.
type trigger struct {
	name, definition string
	// table is the table or view whose changes fire it.
	table string
}

// parsedTrigger has the parts of CREATE TRIGGER name event ON table [FOR EACH ROW] [WHEN condition] BEGIN statements END.
type parsedTrigger struct {
	event, condition sqltree.Nodes
	table            string
	statements       []sqltree.Nodes
}

func (t trigger) parse() (p parsedTrigger) {
	statement, _ := sqltree.Parse(t.definition)
	head, rest := statement.Cut("ON")
	p.event = head.From(3)
	p.table = parseReference(rest).name
	head, body := rest.Cut("BEGIN")
	_, p.condition = head.Cut("WHEN")
	p.statements = body.Split(";")
	p.statements = p.statements[:len(p.statements)-1] // END
	return p
}

// rewriteTrigger gives a trigger the filters of a tenant.
func (s *Schema) rewriteTrigger(p parsedTrigger) usage {
	used := s.rewrite(p.condition)
	for _, statement := range p.statements {
		used.add(s.rewrite(statement))
	}
	return used
}

// checkTriggers notes each trigger that has a statement which a tenant may not run.
func (s *Schema) checkTriggers() {
	for i, t := range s.triggers {
		parsed := t.parse()
		s.triggers[i].table = parsed.table
		s.triggersUseProtected = s.rewriteTrigger(parsed).table != "" || s.triggersUseProtected
	}
	for _, t := range s.triggers { // checkReplace needs the results above
		if used := s.rewriteTrigger(t.parse()); used.refusal != nil && !used.lacksPolicy {
			s.gaps = append(s.gaps, fmt.Sprintf("in the trigger %s, %v", t.name, used.refusal))
		}
	}
}

// temporaryTriggers returns a script that creates the triggers of the write connection.
func (s *Schema) temporaryTriggers() string {
	var script strings.Builder
	for _, t := range s.triggers {
		script.WriteString(s.copyOf(t))
	}
	for _, name := range slices.Sorted(maps.Keys(s.protected)) {
		if t := s.protected[name]; t.tenantColumn() != "" {
			script.WriteString(guardsOf(t))
		}
	}
	return script.String()
}

// copyOf returns two triggers if t uses a protected table: one for work of all tenants, and one with filters. A filter for both could use
// no index.
func (s *Schema) copyOf(t trigger) string {
	original, filtered := t.parse(), t.parse()
	used := s.rewriteTrigger(filtered)
	if used.table == "" {
		return original.create("copy "+t.name, "1", "")
	}
	mayRun := tenantFunction + "() IS NOT NULL"
	if used.refusal != nil {
		mayRun = "0"
	}
	first := "SELECT " + refuseUnless(mayRun, used.table) + ";"
	return original.create("all "+t.name, allFunction+"()", "") + filtered.create("tenant "+t.name, "NOT "+allFunction+"()", first)
}

// create returns a temporary trigger that also needs the condition when, and begins with the statement first.
func (p parsedTrigger) create(name, when, first string) string {
	body := first
	for _, statement := range p.statements {
		body += statement.String() + ";"
	}
	return createTrigger(name, p.event.String(), p.table, when+" AND ("+cmp.Or(p.condition.String(), "1")+")", body)
}

// guardsOf returns the triggers that refuse a new or changed row of another tenant.
func guardsOf(t *table) string {
	column := sqlconn.QuoteName(t.policy.Column)
	check := "SELECT " + checkRow("NEW", t) + ";"
	return createTrigger("insert "+t.name, "BEFORE INSERT", t.name, "1", check) +
		createTrigger("update "+t.name, "BEFORE UPDATE OF "+column, t.name, "NEW."+column+" IS NOT OLD."+column, check)
}

func createTrigger(name, event, table, when, body string) string {
	return fmt.Sprintf("CREATE TEMP TRIGGER %s %s ON main.%s WHEN %s BEGIN %s END;\n",
		sqlconn.QuoteName(owntables.Prefix+name), event, sqlconn.QuoteName(table), when, body)
}
