package web

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryFieldOfARouteReachesTheGateway(t *testing.T) {
	t.Parallel()
	for field := range reflect.TypeFor[Route]().Fields() {
		var route Route
		value := reflect.ValueOf(&route).Elem().FieldByName(field.Name)
		switch field.Type.Kind() {
		case reflect.String:
			value.SetString("text")
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Slice:
			value.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.Struct:
			value.Field(0).SetString("text")
		default:
			value.Set(reflect.ValueOf(1).Convert(field.Type))
		}
		arrived := reflect.ValueOf(route.withInput(reflect.TypeFor[struct{}]())).FieldByName(field.Name)
		require.Equal(t, value.Interface(), reflect.Indirect(arrived).Interface(), field.Name)
	}
}
