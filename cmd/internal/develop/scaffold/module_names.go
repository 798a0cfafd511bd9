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

	"holon/modules/runtime/db/owntables/catalog"
	"holon/transport/runtime/formats"
)

// reservedNames cannot be the package name of a new module, because the module's code or holon already uses these names.
var reservedNames = []string{
	"api", "bool", "context", "contract", "core", "db", "embed", "error", "errors", "events", "fmt", "fx", "http", "json", "added", "found",
	"modules", "modulestest", "outbox", "registry", "gateway", "user", "node", "all", "require", "rpc", "sql",
	"status", "storage", "store", "string", "strings", "testing", "time", "web",
}

// reservedNamesWithContract are further names that a new module with a contract cannot have. The module's own code uses them as
// identifiers, which would clash with the package name.
var reservedNamesWithContract = []string{"ctx", "err", "id", "migrations", "name", "service"}

// validateModuleName returns an error if name is invalid, reserved or already used in the program at root.
func validateModuleName(root, name string, kind ModuleKind) error {
	pkg := goPackageName(name)
	switch {
	case !formats.IsModuleName(name) || len(pkg) < 2: // a one-letter package could clash with a variable
		return fmt.Errorf("%q cannot be the name of a new module: choose a noun in the singular, of 2 to 40 lower-case letters, digits, "+
			"dashes and underscores, such as invoice or gift-card", name)
	case slices.Contains(reservedNames, pkg) || kind != PlainModule && slices.Contains(reservedNamesWithContract, pkg) || token.IsKeyword(pkg):
		return fmt.Errorf("%q cannot be the name of a new module: holon or Go has something named %s already; choose another one", name, pkg)
	case isReservedTable(sqlTableName(name)): // the singular too, so the prefix is at fault
		return fmt.Errorf("%q cannot be the name of a new module: tables whose names begin with holon_ or sqlite_ are reserved; choose another one", name)
	}
	others, _ := os.ReadDir(filepath.Join(root, "modules")) // a new program has no modules folder yet
	for _, other := range others {
		switch folder := filepath.Join(root, "modules", other.Name()); {
		case other.Name() == name:
			return fmt.Errorf("%s already exists: choose another name for the new module", folder)
		case goPackageName(other.Name()) == pkg:
			return fmt.Errorf("%q cannot be the name of a new module: it and %s would both be the Go package %s; choose another one", name, folder, pkg)
		}
	}
	return nil
}

// splitModuleName splits a module's name at its dashes and underscores.
func splitModuleName(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r == '-' || r == '_' })
}

// goPackageName returns the Go package name for a module, such as giftcard for gift-card.
func goPackageName(name string) string { return strings.Join(splitModuleName(name), "") }

// pluralKeywords are the keywords of SQL that look like plurals, and so could become the name of a module's table.
var pluralKeywords = []string{"cross", "exists", "references", "values"}

// isReservedTable reports whether SQL, SQLite or holon has a use for the name of a table.
func isReservedTable(name string) bool {
	return slices.Contains(pluralKeywords, name) || strings.HasPrefix(name, "sqlite_") || catalog.IsReserved(name)
}

// sqlTableName returns the name of a new module's SQL table. This is the plural of the module's name, or the singular if the plural is
// reserved.
func sqlTableName(name string) string {
	singular := strings.ReplaceAll(name, "-", "_")
	if isReservedTable(singular + "s") {
		return singular
	}
	return singular + "s"
}

// exportedGoName returns a module's name in CamelCase, such as GiftCard for gift-card.
func exportedGoName(name string) (camel string) {
	for _, word := range splitModuleName(name) {
		camel += strings.ToUpper(word[:1]) + word[1:]
	}
	return camel
}

// templateRenamer turns the files of a template module into the files of a new module. The new name takes several forms. For example,
// gift-card becomes giftcard in package and file names, GiftCard in exported names, and gift_card in SQL.
type templateRenamer struct{ templateName, templateDir, newName, goModule string }

// replaceModuleName replaces the template module's name in text with the new module's name. Go identifiers and SQL table names get
// their own spelling of the name. All matches are replaced in one pass, because the new name may contain the old name.
func (r templateRenamer) replaceModuleName(text string) string {
	inGo := regexp.MustCompile(`[Pp]ackage ` + r.templateName + `|(\b|_)` + r.templateName + `(fx|_test|\.[A-Z]\w*|s?\.(go|sql)\b)`)
	inSQL := regexp.MustCompile(`(INTO|FROM|UPDATE|TABLE) ` + r.templateName + `s`)
	anywhere := regexp.MustCompile(inGo.String() + `|` + inSQL.String() + `|\b` + r.templateName + `|` + exportedGoName(r.templateName))
	return anywhere.ReplaceAllStringFunc(text, func(found string) string {
		to := r.newName
		switch {
		case inGo.MatchString(found):
			to = goPackageName(to)
		case inSQL.MatchString(found):
			return strings.Replace(found, r.templateName+"s", sqlTableName(to), 1)
		}
		return strings.NewReplacer(r.templateName, to, exportedGoName(r.templateName), exportedGoName(r.newName)).Replace(found)
	})
}

// rewriteFile converts the text of a template file for the new module. It replaces the module's name and the import paths.
func (r templateRenamer) rewriteFile(text string) string {
	return strings.ReplaceAll(r.replaceModuleName(text), moduleTemplatesImportPath+r.templateDir, path.Join(r.goModule, "modules")+"/")
}
