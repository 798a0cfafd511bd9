package erasure

import (
	"encoding/json"
	"net/url"
	"reflect"

	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// parseTenant returns the tenant with an ID. It refuses an ID that no value of the tenant's type has, such as a UUID in upper case, because
// no stored key would match it.
func parseTenant(value contract.ContextValueInfo, id string) (tenancy.Tenant, error) {
	quoted, _ := json.Marshal(id) // encoding a string cannot fail
	for _, text := range [][]byte{quoted, []byte(id)} {
		switch tenant := decodeTenant(value, text); tenant.ID {
		case "":
		case id:
			return tenant, nil
		default:
			return tenancy.Tenant{}, status.New(status.Invalid, "invalid_tenant", "the ID of the tenant %.200q is written as %s", id, tenant.ID)
		}
	}
	return tenancy.Tenant{}, status.New(status.Invalid, "invalid_tenant",
		"%.200q is no tenant's ID: it must be a %v, of 1 to 128 bytes on one line", id, value.Type)
}

// decodeTenant returns the tenant that contract.ContextValue.With makes of a value in JSON, or the zero Tenant.
func decodeTenant(value contract.ContextValueInfo, text []byte) tenancy.Tenant {
	decoded := reflect.New(value.Type)
	if json.Unmarshal(text, decoded.Interface()) != nil {
		return tenancy.Tenant{}
	}
	encoded, err := json.Marshal(decoded.Elem().Interface())
	if err != nil {
		return tenancy.Tenant{}
	}
	return tenancy.Name(value.Name).In(url.Values{value.Name: {string(encoded)}}.Encode())
}
