package scaffold

import (
	"fmt"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holon/transport/contract"
)

// taken are names that the code of a new module uses for something else.
var taken = []string{
	"api", "bool", "context", "contract", "core", "db", "embed", "error", "errors", "events", "fmt", "fs", "fx", "http", "json", "list", "made",
	"modules", "modulestest", "mux", "order", "outbox", "registry", "gateway", "user", "node", "all", "require", "rows", "rpc", "sql",
	"status", "storage", "store", "string", "strings", "table", "testing", "time", "uuid", "web",
}

// takenInWhole are further such names in a module with a contract.
var takenInWhole = []string{"add", "body", "found", "in", "limit", "name", "out", "respond", "row", "service"}

// checkName refuses a name that no module may have, or with which the program would not compile.
func checkName(root, name string, kind Kind) error {
	pkg := packageOf(name)
	switch {
	case !contract.IsModuleName(name) || len(pkg) < 2: // one letter may be a variable's name
		return fmt.Errorf("%q cannot be the name of a new module: choose a noun in the singular, of 2 to 40 lower-case letters, digits, "+
			"dashes and underscores, such as invoice or gift-card", name)
	case slices.Contains(taken, pkg) || kind == Whole && slices.Contains(takenInWhole, pkg) || token.IsKeyword(pkg):
		return fmt.Errorf("%q cannot be the name of a new module: holon or Go has something named %s already; choose another one", name, pkg)
	case strings.HasPrefix(tableOf(name), "holon_") || strings.HasPrefix(tableOf(name), "sqlite_"):
		return fmt.Errorf("%q cannot be the name of a new module: tables whose names begin with holon_ or sqlite_ are reserved; choose another one", name)
	}
	others, _ := os.ReadDir(filepath.Join(root, "modules")) // a new program has no such folder
	for _, other := range others {
		switch folder := filepath.Join(root, "modules", other.Name()); {
		case other.Name() == name:
			return fmt.Errorf("%s already exists", folder)
		case packageOf(other.Name()) == pkg:
			return fmt.Errorf("%q cannot be the name of a new module: it and %s would both be the Go package %s; choose another one", name, folder, pkg)
		}
	}
	return nil
}

// words splits a module's name at its dashes and underscores.
func words(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r == '-' || r == '_' })
}

// packageOf returns the name of a module's Go package.
func packageOf(name string) string { return strings.Join(words(name), "") }

// takenTables are the plurals that holon uses for tables in a module's database, and those that are keywords of SQL.
var takenTables = []string{"deliveries", "desk_changes", "events", "relays", "schedule_keepers", "schedules", "timers", "cross", "exists", "references", "values"}

// tableOf returns the name of a module's table: the plural, unless that is taken. sqlc gives the rows of both the same Go type.
func tableOf(name string) string {
	singular := strings.ReplaceAll(name, "-", "_")
	if slices.Contains(takenTables, singular+"s") {
		return singular
	}
	return singular + "s"
}

func exported(name string) (camel string) {
	for _, word := range words(name) {
		camel += strings.ToUpper(word[:1]) + word[1:]
	}
	return camel
}

// renaming turns a pattern into a module of another name. The name gift-card is giftcard in Go packages and file names, GiftCard in
// exported names and gift_card in SQL.
type renaming struct{ of, to, own string }

// name replaces in one pass, because the new name may contain the pattern's. What stands around a name tells which form it takes.
func (w renaming) name(text string) string {
	inGo := regexp.MustCompile(`[Pp]ackage ` + w.of + `|(\b|_)` + w.of + `(fx|_test|\.[A-Z]\w*|s?\.(go|sql)\b)`)
	inSQL := regexp.MustCompile(`(INTO|FROM|UPDATE|TABLE) ` + w.of + `s|\b` + w.of + `s\.id\b`)
	anywhere := regexp.MustCompile(inGo.String() + `|` + inSQL.String() + `|\b` + w.of + `|` + exported(w.of))
	return anywhere.ReplaceAllStringFunc(text, func(found string) string {
		to := w.to
		switch {
		case inGo.MatchString(found):
			to = packageOf(to)
		case inSQL.MatchString(found):
			return strings.Replace(found, w.of+"s", tableOf(to), 1)
		}
		return strings.NewReplacer(w.of, to, exported(w.of), exported(w.to)).Replace(found)
	})
}

func (w renaming) text(text string) string {
	return strings.ReplaceAll(w.name(text), modelsImportPath, path.Join(w.own, "modules")+"/")
}
