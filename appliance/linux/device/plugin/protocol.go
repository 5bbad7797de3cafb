package plugin

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"roost/appliance/linux/device"
)

// The methods, and the field numbers in this file, are those of k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1/api.proto.
const (
	register     = "/v1beta1.Registration/Register"
	getOptions   = "/v1beta1.DevicePlugin/GetDevicePluginOptions"
	listAndWatch = "/v1beta1.DevicePlugin/ListAndWatch"
	allocate     = "/v1beta1.DevicePlugin/Allocate"
)

// message is an encoded protobuf message.
type message []byte

// with appends a field that is a string or a message.
func with[T string | message](m message, field protowire.Number, value T) message {
	return protowire.AppendString(protowire.AppendTag(m, field, protowire.BytesType), string(value))
}

// texts returns a message whose fields from 1 on are the given strings.
func texts(values ...string) (m message) {
	for n, value := range values {
		m = with(m, protowire.Number(n+1), value)
	}
	return m
}

// firstField returns the values of field 1, which is a repeated string or message.
func (m message) firstField() (values []message, err error) {
	for len(m) > 0 {
		field, kind, size := protowire.ConsumeField(m)
		if size < 0 {
			return nil, fmt.Errorf("cannot read the request: %w", protowire.ParseError(size))
		}
		if _, _, tag := protowire.ConsumeTag(m); field == 1 && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(m[tag:])
			values = append(values, value)
		}
		m = m[size:]
	}
	return values, nil
}

// wrap returns a value that gRPC encodes as m.
func wrap(m message) *emptypb.Empty {
	out := &emptypb.Empty{}
	out.ProtoReflect().SetUnknown([]byte(m))
	return out
}

func registerRequest(endpoint, resource string) message { return texts("v1beta1", endpoint, resource) }

// ids returns an ID for each share of a function.
func ids(f device.Function) []string {
	list := []string{f.Address} // frozen: the kubelet stores them
	for share := 1; share < f.Entry.Shares; share++ {
		list = append(list, fmt.Sprintf("%s-%d", f.Address, share))
	}
	return list
}

// listResponse returns a ListAndWatchResponse.
func listResponse(functions []device.Function) (m message) {
	for _, f := range functions {
		for _, id := range ids(f) {
			offer := texts(id, "Healthy")
			if f.NUMA >= 0 {
				node := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(f.NUMA))
				offer = with(offer, 3, with(nil, 1, message(node)))
			}
			m = with(m, 1, offer)
		}
	}
	return m
}

// allocateResponse answers an AllocateRequest.
func allocateResponse(functions []device.Function, request []byte) (m message, err error) {
	containers, err := message(request).firstField()
	if err != nil {
		return nil, err
	}
	for _, container := range containers {
		response, err := containerResponse(functions, container)
		if err != nil {
			return nil, err
		}
		m = with(m, 1, response)
	}
	return m, nil
}

// containerResponse answers a ContainerAllocateRequest with device nodes, and a variable with the PCI addresses.
func containerResponse(functions []device.Function, request message) (m message, err error) {
	wanted, err := request.firstField()
	if err != nil || len(wanted) == 0 {
		return nil, err
	}
	var addresses, nodes []string
	for _, id := range wanted {
		n := slices.IndexFunc(functions, func(f device.Function) bool { return slices.Contains(ids(f), string(id)) })
		if n < 0 {
			return nil, fmt.Errorf("cannot allocate %q: the host does not offer it; see roost alarm list", id)
		}
		addresses = append(addresses, functions[n].Address)
		nodes = append(nodes, functions[n].Nodes...)
	}
	slices.Sort(addresses)
	slices.Sort(nodes)
	m = with(m, 1, texts(variable(functions[0].Entry.Resource()), strings.Join(slices.Compact(addresses), ",")))
	for _, node := range slices.Compact(nodes) {
		m = with(m, 3, texts(node, node, "rw"))
	}
	return m, nil
}

// variable returns the name that the SR-IOV network device plugin would use, which network functions expect.
func variable(resource string) string {
	return "PCIDEVICE_" + strings.ToUpper(strings.NewReplacer(".", "_", "/", "_", "-", "_").Replace(resource))
}
