package binding

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/decode"
)

// The media types of forms.
const (
	MultipartType  = "multipart/form-data"
	URLEncodedType = "application/x-www-form-urlencoded"
)

// binaryType stands for any type of file.
const binaryType = "application/octet-stream"

// form is the field RawBody of an input, if it is a multipart.Form or a huma.MultipartFormFiles.
type form struct {
	field  reflect.StructField
	params []*param
	files  []*fileField
}

// fileField is a field of a form that takes one file or several.
type fileField struct {
	name  string
	field reflect.StructField
	// mediaTypes are the accepted types, such as image/png or image/*.
	mediaTypes []string
	schema     *huma.Schema
	isRequired bool
}

// formFiles has the method by which a huma.MultipartFormFiles gets its data.
type formFiles interface {
	Decode(*huma.MediaType, func(data reflect.Value)) []error
}

func isForm(t reflect.Type) bool {
	return t == reflect.TypeFor[multipart.Form]() || reflect.PointerTo(t).Implements(reflect.TypeFor[formFiles]())
}

func isFile(t reflect.Type) bool {
	return t == reflect.TypeFor[huma.FormFile]() || t == reflect.TypeFor[[]huma.FormFile]()
}

func (b *builder) addForm(f reflect.StructField) {
	b.form = &form{field: f}
	getter, hasData := reflect.PointerTo(f.Type).MethodByName("Data")
	if !hasData {
		return
	}
	data := getter.Type.Out(0).Elem()
	b.form.params = b.paramsOf(data, true)
	for declared := range fields.JSON.All(data) {
		if !isFile(declared.Type) {
			continue
		}
		if !declared.IsExported() || declared.IsBehindPointer {
			b.refuse(data, declared.StructField, "export the field, and embed its struct without *")
		}
		file := &fileField{name: cmp.Or(declared.Tag.Get("form"), declared.Name), field: declared.StructField}
		file.isRequired = declared.Tag.Get("required") != "false"
		err := catch(func() error {
			file.schema = b.schemas.File(file.field)
			return nil
		})
		if err != nil {
			b.refuse(data, file.field, err.Error())
		}
		for mediaType := range strings.SplitSeq(mediaTypeOf(file.field, binaryType), ",") {
			bare, _, _ := strings.Cut(mediaType, ";")
			file.mediaTypes = append(file.mediaTypes, strings.ToLower(strings.TrimSpace(bare)))
		}
		b.form.files = append(b.form.files, file)
	}
}

// describe returns the form for the OpenAPI document.
func (f *form) describe() *huma.RequestBody {
	schema := &huma.Schema{Type: huma.TypeObject, Properties: make(map[string]*huma.Schema)}
	encodings := make(map[string]*huma.Encoding)
	add := func(name string, field *huma.Schema, mediaType string, isRequired bool) {
		schema.Properties[name] = field
		encodings[name] = &huma.Encoding{ContentType: mediaType}
		if isRequired {
			schema.Required = append(schema.Required, name)
		}
	}
	for _, file := range f.files {
		add(file.name, file.schema, mediaTypeOf(file.field, binaryType), file.isRequired)
	}
	for _, p := range f.params {
		add(p.name, p.schema, "text/plain", p.isRequired)
	}
	described := &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{MultipartType: {Schema: schema, Encoding: encodings}}}
	if len(f.files) == 0 {
		described.Content[URLEncodedType] = &huma.MediaType{Schema: schema}
	}
	return described
}

// read fills the form's field of an input.
func (f *form) read(s *sent, input reflect.Value, faults *decode.Faults) (err error) {
	field := input.FieldByIndex(f.field.Index)
	holder, isTyped := field.Addr().Interface().(formFiles)
	if !isTyped {
		field.Set(reflect.ValueOf(*s.content.Form))
		return nil
	}
	// Only Decode can set the data. It gets an empty form, because huma would accept any type of file for text/plain.
	field.FieldByName("Form").Set(reflect.ValueOf(new(multipart.Form)))
	holder.Decode(f.withoutRules(), func(data reflect.Value) {
		for _, file := range f.files {
			err = errors.Join(err, file.read(s.content, data.Elem().FieldByIndex(file.field.Index), faults))
		}
		for _, p := range f.params {
			p.read(s, data.Elem().FieldByIndex(p.field.Index), faults)
		}
	})
	field.FieldByName("Form").Set(reflect.ValueOf(s.content.Form))
	return err
}

// withoutRules describes a form whose files are all optional.
func (f *form) withoutRules() *huma.MediaType {
	described := &huma.MediaType{Schema: new(huma.Schema), Encoding: make(map[string]*huma.Encoding)}
	for _, file := range f.files {
		described.Encoding[file.name] = new(huma.Encoding)
	}
	return described
}

// read fills a huma.FormFile, or a list of them. Its error is not the client's.
func (f *fileField) read(content *Content, field reflect.Value, faults *decode.Faults) error {
	headers := content.Form.File[f.name]
	isList := field.Kind() == reflect.Slice
	switch {
	case slices.ContainsFunc(content.Form.Value[f.name], func(text string) bool { return text != "" }): // empty if no file was chosen
		faults.Add(f.name, "expected a file, not text: send the form as "+MultipartType)
	case len(headers) == 0 && f.isRequired && isList:
		faults.Add(f.name, "At least one file is required")
	case len(headers) == 0 && f.isRequired:
		faults.Add(f.name, "File required")
	case len(headers) > 1 && !isList:
		faults.Add(f.name, "Multiple files received but only one was expected")
	case f.schema.MinItems != nil && len(headers) > 0 && len(headers) < *f.schema.MinItems:
		faults.Add(f.name, fmt.Sprintf(validation.MsgExpectedMinItems, *f.schema.MinItems))
	case f.schema.MaxItems != nil && len(headers) > *f.schema.MaxItems:
		faults.Add(f.name, fmt.Sprintf(validation.MsgExpectedMaxItems, *f.schema.MaxItems))
	}
	for i, header := range headers {
		file, err := open(header, content)
		if err != nil {
			return fmt.Errorf("open an upload: %w", err)
		}
		location := f.name
		if isList {
			location = fmt.Sprintf("%s[%d]", f.name, i)
			field.Set(reflect.Append(field, reflect.ValueOf(file)))
		} else {
			field.Set(reflect.ValueOf(file))
		}
		if !f.accepts(file.ContentType) {
			faults.Add(location, fmt.Sprintf("Invalid mime type: got %s, expected %s", decode.ShortName(file.ContentType), strings.Join(f.mediaTypes, ",")))
		}
	}
	return nil
}

// open opens an upload. Its media type is the one that the client declares, or else the one that its first bytes show.
func open(header *multipart.FileHeader, content *Content) (huma.FormFile, error) {
	opened, err := header.Open()
	if err != nil {
		return huma.FormFile{}, err
	}
	content.Opened = append(content.Opened, opened)
	file := huma.FormFile{File: opened, ContentType: header.Header.Get("Content-Type"), IsSet: true, Size: header.Size, Filename: header.Filename}
	if file.ContentType == "" {
		start, err := io.ReadAll(io.NewSectionReader(opened, 0, 512))
		file.ContentType = http.DetectContentType(start)
		return file, err
	}
	if _, _, err := mime.ParseMediaType(file.ContentType); err != nil { // a browser would take "image/png,text/html" for a page
		file.ContentType = binaryType
	}
	return file, nil
}

func (f *fileField) accepts(contentType string) bool {
	mediaType, _, _ := mime.ParseMediaType(contentType) // open has checked it
	group, _, _ := strings.Cut(mediaType, "/")
	return slices.ContainsFunc([]string{mediaType, group + "/*", "*/*", binaryType}, func(t string) bool { return slices.Contains(f.mediaTypes, t) })
}
