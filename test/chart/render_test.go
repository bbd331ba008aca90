package chart

import (
	"bufio"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
	gateway "sigs.k8s.io/gateway-api/apis/v1"
)

const (
	root      = "../.."
	chartDir  = root + "/packaging/helm/mcpraft"
	namespace = "mcp"
)

var scheme = func() *runtime.Scheme {
	s := runtime.NewScheme()
	kinds := runtime.NewSchemeBuilder(core.AddToScheme, apps.AddToScheme, policy.AddToScheme, certmanager.AddToScheme, monitoring.AddToScheme, gateway.Install)
	if err := kinds.AddToScheme(s); err != nil {
		panic(err)
	}
	return s
}()

// present is what Kubernetes has already, for the chart's lookup.
type present []runtime.Object

func (p present) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(apiVersion, kind))
	return fake.NewSimpleDynamicClient(scheme, p...).Resource(resource), true, nil
}

// A rendering is the text of each template, by the name of its file.
type rendering map[string]string

// tryRender renders the chart as helm install does for the release mcpraft.
func tryRender(values string, there ...runtime.Object) (rendering, error) {
	chart, err := loader.Load(chartDir)
	if err != nil {
		return nil, err
	}
	given, err := common.ReadValues([]byte(values))
	if err != nil {
		return nil, err
	}
	all, err := util.ToRenderValues(chart, given, common.ReleaseOptions{Name: "mcpraft", Namespace: namespace, IsInstall: true}, nil)
	if err != nil {
		return nil, err
	}
	files, err := engine.RenderWithClientProvider(chart, all, present(there))
	r := rendering{}
	for name, text := range files {
		r[path.Base(name)] = strings.TrimSpace(text)
	}
	return r, err
}

func render(t *testing.T, values string, there ...runtime.Object) rendering {
	t.Helper()
	r, err := tryRender(values, there...)
	check(t, err)
	return r
}

// manifest is all objects as one stream.
func (r rendering) manifest() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if path.Ext(name) == ".yaml" && r[name] != "" {
			b.WriteString("---\n" + strings.TrimPrefix(r[name], "---\n") + "\n")
		}
	}
	return b.String()
}

// decode reads a stream of objects. A field that its type does not have is an error, and so is one given twice.
func decode(t *testing.T, manifest string) []runtime.Object {
	t.Helper()
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	documents := yaml.NewYAMLReader(bufio.NewReader(strings.NewReader(manifest)))
	var objects []runtime.Object
	for {
		text, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects
		}
		check(t, err)
		object, _, err := decoder.Decode(text, nil, nil)
		if err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		objects = append(objects, object)
	}
}

// find is the object of type T with that name.
func find[T interface{ GetName() string }](t *testing.T, objects []runtime.Object, name string) T {
	t.Helper()
	for _, object := range objects {
		if found, ok := object.(T); ok && found.GetName() == name {
			return found
		}
	}
	var none T
	t.Fatalf("there is no %T %q", none, name)
	return none
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is v, for what fails only if the test itself is broken.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
