// A Helm chart repository. The sidecar calls these functions, and does all the rest.
package main

import (
	"encoding/json"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
)

type object = map[string]any
type member struct{ Yaml json.RawMessage }

type file struct {
	Name, Package, Published string
	Checksums, Facts         object
}

// arguments has those of all functions.
type arguments struct {
	Request struct{ Method, Path string }
	Body    struct{ Members map[string]member }
	Index   struct{ Files []file }
}

// metadata is what the index has of Chart.yaml. One value of another type would make helm reject the whole index.
type metadata struct {
	APIVersion  string   `json:"apiVersion,omitempty"`
	Name        string   `json:"name"`
	Version     string   `json:"version"`
	AppVersion  string   `json:"appVersion,omitempty"`
	KubeVersion string   `json:"kubeVersion,omitempty"`
	Description string   `json:"description,omitempty"`
	Type        string   `json:"type,omitempty"`
	Home        string   `json:"home,omitempty"`
	Icon        string   `json:"icon,omitempty"`
	Keywords    []string `json:"keywords,omitempty"`
	Sources     []string `json:"sources,omitempty"`
	Deprecated  bool     `json:"deprecated,omitempty"`
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
var part = `(0|[1-9][0-9]*|[0-9]*[A-Za-z-][0-9A-Za-z-]*)`
var validVersion = regexp.MustCompile(`^v?\d+(\.\d+){0,2}(-` + part + `(\.` + part + `)*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?$`)

// route says what a request is about.
func route(call arguments) (int, any) {
	switch method, path := call.Request.Method, call.Request.Path; {
	case method == "GET" && path == "index.yaml":
		return 200, object{"index": object{}}
	case method == "GET" && strings.HasSuffix(path, ".tgz"):
		return 200, object{"file": object{"name": path, "content_type": "application/gzip"}}
	case method == "PUT" && strings.HasSuffix(path, ".tgz"), method == "POST" && path == "api/charts":
		return 200, "write"
	}
	return 404, object{"reason": "a chart repository has index.yaml and NAME-VERSION.tgz"}
}

// inspect names the files of an upload. The sidecar has validated the archive, and unpacked what plugin.json names.
func inspect(call arguments) (int, any) {
	var chart metadata
	found := slices.Collect(maps.Values(call.Body.Members))
	if len(found) != 1 {
		return 400, object{"reason": "a chart has one directory with a Chart.yaml"}
	}
	if err := json.Unmarshal(found[0].Yaml, &chart); err != nil {
		return 400, object{"reason": "Chart.yaml has a value of the wrong type: " + err.Error()}
	}
	validType := slices.Contains([]string{"", "application", "library"}, chart.Type)
	if !validType || !validName.MatchString(chart.Name) || !validVersion.MatchString(chart.Version) {
		return 400, object{"reason": "Chart.yaml needs a valid name and type, and a semantic version"}
	}
	name := chart.Name + "-" + chart.Version + ".tgz"
	if call.Request.Method == "PUT" && call.Request.Path != name {
		return 400, object{"reason": "by its Chart.yaml, this file is " + name}
	}
	added := object{"name": name, "package": chart.Name, "version": chart.Version}
	added["description"], added["facts"] = chart.Description, chart
	if release, _, _ := strings.Cut(chart.Version, "+"); strings.Contains(release, "-") {
		added["group"] = "pre-release" // retention counts each group separately
	}
	return 200, object{"files": []object{added}}
}

// render makes index.yaml, with the highest versions first. JSON is YAML, too.
func render(call arguments) (int, any) {
	entries := map[string][]object{}
	for _, file := range slices.Backward(call.Index.Files) {
		entry := object{"urls": []string{file.Name}, "digest": file.Checksums["sha256"], "created": file.Published}
		maps.Copy(entry, file.Facts)
		entries[file.Package] = append(entries[file.Package], entry)
	}
	content, _ := json.Marshal(object{"apiVersion": "v1", "entries": entries}) // all of it was JSON before
	return 200, []object{{"content": string(content), "content_type": "application/yaml"}}
}

var functions = map[string]func(arguments) (int, any){"/route": route, "/inspect": inspect, "/render": render}

func answer(w http.ResponseWriter, r *http.Request) {
	var call arguments
	err := json.NewDecoder(r.Body).Decode(&call)
	if function := functions[r.URL.Path]; function == nil {
		w.WriteHeader(http.StatusNotImplemented) // asks for the default
	} else if err != nil {
		log.Panic(err) // fails only this call
	} else {
		status, result := function(call)
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(result)
	}
}

func main() {
	network, address := "unix", os.Getenv("SOCKET")
	if address == "" {
		network, address = "tcp", "127.0.0.1:"+os.Getenv("PORT")
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.Serve(listener, http.HandlerFunc(answer)))
}
