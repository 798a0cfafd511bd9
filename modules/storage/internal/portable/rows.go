package portable

import (
	"database/sql/driver"
	"reflect"
	"strings"
	"time"
)

// rows converts the text of adapted columns.
type rows struct{ sqliteRows }

func wrapRows(r driver.Rows, err error) (driver.Rows, error) {
	inner, err := as[sqliteRows](r, err)
	if err != nil {
		return nil, err
	}
	return rows{inner}, nil
}

// typeOf returns the type of an adapted column, and false for other columns. An expression has a type without a name.
func (r rows) typeOf(i int) (Type, bool) {
	declared := r.ColumnTypeDatabaseTypeName(i)
	if declared != "" && !strings.Contains(declared, "_TEXT") {
		return Type{}, false
	}
	return ParseType(declared), true
}

func (r rows) Next(into []driver.Value) error {
	if err := r.sqliteRows.Next(into); err != nil {
		return err
	}
	for i, v := range into {
		if text, is := v.(string); is {
			if t, converts := r.typeOf(i); converts {
				into[i] = t.read(text)
			}
		}
	}
	return nil
}

// ColumnTypeScanType is what mappers such as GORM go by.
func (r rows) ColumnTypeScanType(i int) reflect.Type {
	if t, _ := r.typeOf(i); t.Name == timeType || t.Name == dateType {
		return reflect.TypeFor[time.Time]()
	}
	return r.sqliteRows.ColumnTypeScanType(i)
}

// read returns stored text as the server's driver would return the value.
func (t Type) read(text string) driver.Value {
	switch t.Name {
	case timeType, dateType, "": // SQLite knows no type of an expression such as max(created_at), so the form of the text decides
		if at, ok := storedTime(text); ok {
			return at
		}
	case decimalType:
		if d, ok := ParseDecimal(text); ok {
			return t.Show(d).String()
		}
	case jsonType: // a json.RawMessage takes no string
		return []byte(text)
	}
	return text
}
