package sqliteconn

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
)

// Arguments converts the arguments of statements to the values that SQLite's driver accepts, by the rules of database/sql.
type Arguments struct {
	// checker is nil unless a wrapper of the driver has its own rules, as package portable has.
	checker driver.NamedValueChecker
}

// ArgumentsOf returns the rules of a connector or of a connection.
func ArgumentsOf(connectorOrConn any) Arguments {
	checker, _ := connectorOrConn.(driver.NamedValueChecker)
	return Arguments{checker}
}

// CheckNamedValue converts one argument in place.
func (a Arguments) CheckNamedValue(v *driver.NamedValue) (err error) {
	if a.checker != nil {
		return a.checker.CheckNamedValue(v)
	}
	v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
	return err
}

// Convert converts the arguments of a statement. Its errors have the same text as those of database/sql.
func (a Arguments) Convert(args []any) ([]driver.NamedValue, error) {
	values := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		v := &values[i]
		*v = driver.NamedValue{Ordinal: i + 1, Value: arg}
		if named, isNamed := arg.(sql.NamedArg); isNamed {
			v.Name = named.Name
			v.Value = named.Value
		}
		if err := a.CheckNamedValue(v); err != nil {
			return nil, fmt.Errorf("sql: converting argument %s type: %w", describeArgument(v), err)
		}
	}
	return values, nil
}

func describeArgument(v *driver.NamedValue) string {
	if v.Name != "" {
		return fmt.Sprintf("with name %q", v.Name)
	}
	return fmt.Sprintf("$%d", v.Ordinal)
}
