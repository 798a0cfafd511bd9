package wiring

import (
	"fmt"
	"io"
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// addRawOption records which values an option of package fx needs and provides. Fx has no API for this, and reports no error if an
// optional value or a value group exists only in another app. So this file reads fx's unexported types by reflection.
func (u *Usage) addRawOption(o reflect.Value) {
	switch o.Type().Name() {
	case "optionGroup":
		u.addOptions(o)
	case "moduleOption":
		u.addModule(o.FieldByName("options"))
	case "provideOption":
		targets := nonNilElements(o.FieldByName("Targets"))
		isPrivate := slices.ContainsFunc(targets, func(t reflect.Value) bool { return t.Type() == reflect.TypeOf(fx.Private) })
		u.addConstructors(targets, &part{isPublic: !isPrivate})
	case "supplyOption":
		u.addConstructors(nonNilElements(o.FieldByName("Targets")), &part{isPublic: !o.FieldByName("Private").Bool()})
	case "invokeOption", "decorateOption":
		for _, target := range nonNilElements(o.FieldByName("Targets")) {
			u.addFunction(target)
		}
	case "withLoggerOption":
		u.addFunction(o.FieldByName("constructor").Elem())
	}
}

// readAnnotations extracts the annotations from a result of fx.Annotate.
func readAnnotations(annotated reflect.Value) fxAnnotations {
	a := fxAnnotations{paramTags: annotated.FieldByName("ParamTags"), resultTags: annotated.FieldByName("ResultTags")}
	for _, annotation := range nonNilElements(annotated.FieldByName("Annotations")) {
		switch annotation = reflect.Indirect(annotation); annotation.Type().Name() {
		case "fromAnnotation":
			a.fromTypes = pointeeTypes(annotation.FieldByName("targets"))
		case "asAnnotation":
			a.asTypes = append(a.asTypes, pointeeTypes(annotation.FieldByName("targets")))
		case "lifecycleHookAnnotation":
			takes, _ := signatureKeys(annotation.FieldByName("Target").Elem())
			a.hookTakes = append(a.hookTakes, takes...)
		}
	}
	return a
}

// pointeeTypes returns the types that the arguments of an fx annotation stand for: T for new(T), and nil for fx.Self().
func pointeeTypes(list reflect.Value) (types []reflect.Type) {
	for _, p := range nonNilElements(list) {
		if p.Type() == reflect.TypeOf(fx.Self()) {
			types = append(types, nil)
		} else {
			types = append(types, p.Type().Elem())
		}
	}
	return types
}

// testedFxVersion is the version of fx in holon's go.mod.
const testedFxVersion = "1.24.0"

// CheckFxVersion returns an error if [InspectOptions] misreads a sample of each raw option. That can happen if a program's go.mod selects
// another version of fx than holon's.
func CheckFxVersion() error {
	u := InspectOptions(fx.Module("sample", fx.Options(
		fx.Provide(fx.Annotate(func(io.Closer) *io.PipeReader { return nil }, fx.From(new(*io.PipeWriter)), fx.As(new(io.Reader)), fx.OnStart(func(bool) {}))),
		fx.Provide(fx.Annotate(func(int) int { return 0 }, fx.ParamTags(`name:"a"`), fx.ResultTags(`name:"b"`)), fx.Private),
		fx.Supply("", fx.Private), fx.Invoke(func(int8) {}), fx.Decorate(func(int16) {}), fx.WithLogger(func(int32) {}))))
	if fmt.Sprint(u.Takes, u.Provides, u.Public) == `[*io.PipeWriter bool int[name="a"] int8 int16 int32] [io.Reader int[name="b"] string] [io.Reader]` {
		return nil
	}
	return fmt.Errorf("holon cannot read the options of go.uber.org/fx v%s, which this program is built with, and might wire its modules wrongly: "+
		"run go get go.uber.org/fx@v%s, or upgrade holon", fx.Version, testedFxVersion)
}
