package portal

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
)

// A signedInClient is one row of the list of the user's sign-ins.
type signedInClient struct{ ID, Name, Detail, Exact string }

func (v *visit) signIns() (list []record.SignIn, err error) {
	err = v.read(func(view *fsm.View) (err error) {
		list, err = authserver.SignInsOf(view, v.replica.Now(), v.caller.Principal)
		for i := range list {
			list[i].Created = view.Date(list[i].Created)
		}
		return err
	})
	return list, err
}

// clients returns the user's sign-ins, newest first.
func (v *visit) clients() (rows []signedInClient, err error) {
	list, err := v.signIns()
	for _, in := range slices.Backward(list) {
		detail := "Signed in " + ago(in.Created.Time())
		if server := serverAt(in.Endpoint); server != "" {
			detail += ", only for " + server
		}
		rows = append(rows, signedInClient{in.ID.String(), clientName(in.ClientName), detail, exact(in.Created.Time())})
	}
	return rows, err
}

// endSignIn handles the button that signs one of the user's clients out.
func (v *visit) endSignIn() error {
	if ok, err := v.signedIn(); err != nil {
		return err
	} else if !ok {
		return v.redirect(v.base)
	}
	if err := v.checkForm(); err != nil {
		return err
	}
	list, err := v.signIns()
	if i := slices.IndexFunc(list, func(in record.SignIn) bool { return in.ID.String() == v.r.PostFormValue("id") }); i >= 0 {
		err = v.propose("signins.end")(v.r.Context(), &fsm.EndSignIns{IDs: []record.ID{list[i].ID}})
	}
	if err != nil {
		return err
	}
	return v.redirect(v.pageOf("-/" + connectTab))
}
