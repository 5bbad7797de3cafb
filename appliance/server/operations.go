package server

import (
	"net/http"
	"slices"

	"roost/appliance/api"
	"roost/appliance/operation"
)

// OperationRoutes returns the routes for the operations of all kinds. The roles that a kind declares in
// [api.OperationKinds] apply in addition to those of the routes.
func OperationRoutes(index *operation.Index) Routes {
	const all, one = "/v1/operations", "/v1/operations/{operation}"
	h := operationHandlers{index}
	return Routes{
		on(http.MethodGet, all, reader, "listOperations", h.list).reads("running", "kind", "subject", "limit"),
		on(http.MethodGet, one, reader, "showOperation", h.show),
		on(http.MethodPost, one+"/cancel", operator, "cancelOperation", h.cancel).audited("cancel operation"),
	}
}

type operationHandlers struct{ index *operation.Index }

// has reports whether the caller's effective role includes a role. An unknown role admits nobody.
func (c *call) has(role string) bool {
	need := rank(access(role))
	return need >= 0 && rank(c.role()) >= need
}

func (h operationHandlers) list(c *call, _ *nothing) (*api.Operations, error) {
	filter, err := api.ParseOperationFilter(c.request.URL.Query())
	if err != nil {
		return nil, err
	}
	all, err := h.index.List(c.ctx)
	if err != nil {
		return nil, err
	}
	return filter.Select(slices.DeleteFunc(all.Items, func(op api.Operation) bool {
		return !c.has(api.OperationKindOf(op.Kind).ReadRole)
	})), nil
}

func (h operationHandlers) show(c *call, _ *nothing) (*api.Operation, error) {
	op, err := h.index.Get(c.ctx, c.path("operation"))
	if err != nil {
		return nil, err
	}
	if need := api.OperationKindOf(op.Kind).ReadRole; !c.has(need) {
		return nil, denyOperation(c, "show", op, need)
	}
	return op, nil
}

// cancel checks the role of the operation that would end. For a part of a restore, that is the restore.
func (h operationHandlers) cancel(c *call, _ *nothing) (*api.Operation, error) {
	op, err := h.index.Get(c.ctx, c.path("operation"))
	for err == nil && op.PartOf != "" {
		op, err = h.index.Get(c.ctx, op.PartOf)
	}
	if err != nil {
		return nil, err
	}
	if need := api.OperationKindOf(op.Kind).CancelRole; !c.has(need) {
		return nil, denyOperation(c, "cancel", op, need)
	}
	return h.index.Cancel(c.ctx, c.by, op.ID)
}

func denyOperation(c *call, verb string, op *api.Operation, need string) error {
	return api.Denied.Errorf("cannot %s operation %s: it needs the role %s, but the caller has the role %s",
		verb, op.ID, need, c.role())
}
