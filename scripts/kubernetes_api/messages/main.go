// Command messages prints the kinds and protobuf messages of Kubernetes' API as JSON.
//
// It builds the packages that its arguments name, and reads their types from the compiler's export
// data. Unlike imports, that needs no list of API groups, which differs between versions.
package main

import (
	"encoding/json"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
)

// A field is its JSON name, its shape, its type and its flags. A message has them by number.
type field [4]string
type message map[string]field

// The wire form of these types does not follow from their Go fields.
var (
	timestamp = message{"1": {"seconds", "one", "int64", "?"}, "2": {"nanos", "one", "int32", "?"}}
	special   = map[string]message{
		"k8s.io.apimachinery.pkg.api.resource.Quantity":  {"1": {"string", "one", "string", "?"}},
		"k8s.io.apimachinery.pkg.apis.meta.v1.MicroTime": timestamp,
		"k8s.io.apimachinery.pkg.apis.meta.v1.Time":      timestamp,
	}
)

func main() {
	kinds := []string{}
	messages := map[string]message{}
	for _, pkg := range build(os.Args[1:]) {
		for _, name := range pkg.Scope().Names() {
			named, ok := pkg.Scope().Lookup(name).Type().(*types.Named)
			if !ok || named.Obj() != pkg.Scope().Lookup(name) || !isMessage(named) {
				continue
			}
			messages[nameOf(named)] = describe(named)
			if has(named, "GetObjectKind") && has(named, "GetObjectMeta") {
				kinds = append(kinds, nameOf(named))
			}
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"kinds": kinds, "messages": messages}))
}

func build(patterns []string) []*types.Package {
	arguments := []string{"list", "-export", "-f", "{{if .GoFiles}}{{.ImportPath}} {{.Export}}{{end}}"}
	command := exec.Command("go", append(arguments, patterns...)...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	check(err)
	files := map[string]string{}
	for line := range strings.Lines(string(output)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	open := func(path string) (io.ReadCloser, error) { return os.Open(files[path]) }
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", open)
	var packages []*types.Package
	for path := range files {
		pkg, err := compiled.Import(path)
		check(err)
		packages = append(packages, pkg)
	}
	return packages
}

func has(named *types.Named, method string) bool {
	return types.NewMethodSet(types.NewPointer(named)).Lookup(nil, method) != nil
}

// isMessage asks for a method of the type itself, since an embedded message would lend its own.
func isMessage(named *types.Named) bool {
	for method := range named.Methods() {
		if method.Name() == "MarshalToSizedBuffer" {
			return true
		}
	}
	return false
}

func nameOf(named *types.Named) string {
	return strings.NewReplacer("/", ".", "-", "_").Replace(named.Obj().Pkg().Path()) + "." + named.Obj().Name()
}

func describe(named *types.Named) message {
	if known, ok := special[nameOf(named)]; ok {
		return known
	}
	structure, ok := named.Underlying().(*types.Struct)
	if !ok { // A named slice is wrapped in a message, so that it can be the value of a map.
		shape, kind := classify(named.Underlying())
		return message{"1": {"items", shape, kind, "?"}}
	}
	described := message{}
	for i := range structure.NumFields() {
		tag := reflect.StructTag(structure.Tag(i))
		if wire := strings.Split(tag.Get("protobuf"), ","); len(wire) > 1 {
			described[wire[1]] = describeField(structure.Field(i), tag)
		}
	}
	return described
}

func describeField(variable *types.Var, tag reflect.StructTag) field {
	shape, kind := classify(variable.Type())
	inJSON, isTagged := tag.Lookup("json")
	if !isTagged { // Its struct has a JSON form of its own, so only the protobuf name is known.
		_, name, _ := strings.Cut(tag.Get("protobuf"), "name=")
		name, _, _ = strings.Cut(name, ",")
		return field{name, shape, kind, "?"}
	}
	options := strings.Split(inJSON, ",")
	flags := ""
	if _, ok := variable.Type().(*types.Pointer); ok {
		flags += "p"
	}
	if variable.Embedded() && options[0] == "" {
		flags += "i"
	} else if slices.Contains(options, "omitempty") {
		flags += "o"
	}
	return field{options[0], shape, kind, flags}
}

// classify returns "one", "list" or "map", and the protobuf type of the value or of each element.
func classify(of types.Type) (string, string) {
	if named, ok := types.Unalias(of).(*types.Named); ok && isMessage(named) {
		return "one", nameOf(named)
	}
	switch underlying := of.Underlying().(type) {
	case *types.Pointer:
		return classify(underlying.Elem())
	case *types.Map:
		_, kind := classify(underlying.Elem())
		return "map", kind
	case *types.Slice:
		if types.Identical(underlying.Elem(), types.Typ[types.Byte]) {
			return "one", "bytes"
		}
		_, kind := classify(underlying.Elem())
		return "list", kind
	case *types.Basic:
		return "one", strings.Replace(underlying.Name(), "float64", "double", 1)
	}
	log.Fatalf("%s has no protobuf form", of)
	return "", ""
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
