package release

import (
	"cmp"
	"slices"
	"strings"
)

// Report is the result of [Deploy.Check].
type Report struct {
	// Safe is true if no finding fails. It holds only for what Checked lists.
	Safe     bool           `json:"safe"`
	Modules  []ModuleReport `json:"modules"`
	Findings []Finding      `json:"findings"`
	// Checked and NotChecked say in words what this check has covered, and what it has left out. No check can see what Unseen lists.
	Checked    []string `json:"checked"`
	NotChecked []string `json:"not_checked"`
	Unseen     []string `json:"unseen"`
}

// ModuleReport describes what a check has found of one module's database.
type ModuleReport struct {
	Module string `json:"module"`
	// HasData is false if the module would start empty. LastRelease is empty if the data has no record of declarations to compare with.
	HasData     bool   `json:"has_data"`
	LastRelease string `json:"last_release,omitempty"`
	// Migrations have not run yet, and Seconds is their time on a copy of the data.
	Migrations []string `json:"migrations,omitempty"`
	Seconds    float64  `json:"seconds,omitempty"`
}

func newReport(plans []*storePlan, findings []Finding) Report {
	r := Report{Safe: !slices.ContainsFunc(findings, Finding.Fails), Findings: append([]Finding{}, findings...)}
	var compared, withoutRecord, withoutData, withoutDetails, tried, untried []string
	for _, p := range plans {
		m := newModuleReport(p)
		r.Modules = append(r.Modules, m)
		switch {
		case !m.HasData:
			withoutData = append(withoutData, m.Module)
		case m.LastRelease == "":
			withoutRecord = append(withoutRecord, m.Module)
		default:
			compared = append(compared, m.Module)
		}
		if p.last != nil && !p.last.HasDetails {
			withoutDetails = append(withoutDetails, m.Module)
		}
		switch {
		case m.Migrations == nil:
		case p.upgrade.Incomplete == "":
			tried = append(tried, m.Module)
		default:
			untried = append(untried, m.Module)
		}
	}
	var unchecked []string
	for _, f := range findings {
		if f.Level == Unchecked {
			unchecked = append(unchecked, f.Name)
		}
	}
	r.Checked = phrases(
		phrase{"the declarations and the stored work of ", compared},
		phrase{"on a copy of the rows, the pending migrations of ", tried})
	r.NotChecked = phrases(
		phrase{"any data elsewhere of ", withoutData},
		phrase{"the declarations and the stored work of ", withoutRecord},
		phrase{"inlets and outlets, which holon 0.5 has not recorded, of ", withoutDetails},
		phrase{"the pending migrations of ", untried},
		phrase{"", unchecked})
	r.Unseen = []string{
		"a field's new meaning, a changed idempotency key or operation, a context value without NeedsValues",
		"a query that a changed constraint, function, policy or right breaks, and rows that are written after this check",
	}
	return r
}

func newModuleReport(p *storePlan) ModuleReport {
	m := ModuleReport{Module: p.Module(), HasData: p.owner != "", Seconds: p.upgrade.Took.Seconds()}
	if p.last != nil {
		m.LastRelease = cmp.Or(p.last.Release, "unnamed")
	}
	for _, migration := range p.pending {
		m.Migrations = append(m.Migrations, migration.Name)
	}
	return m
}

// phrase is a text that ends with some names.
type phrase struct {
	text  string
	names []string
}

// phrases returns those that have names.
func phrases(all ...phrase) []string {
	texts := []string{}
	for _, p := range all {
		if p.names != nil {
			texts = append(texts, p.text+strings.Join(p.names, ", "))
		}
	}
	return texts
}
