//! Applies the ACL rules of a connection's user to each request. When the rules change, it also applies
//! them to what the connection has already begun.

use acl::{Denial, User};
use bytes::Bytes;
use dialect::protocol::error::SyntaxError;
use dialect::spec::Spec;
use port_common::access::audit;
use streams::command::Command;
use streams::scripting::KeyScope;

use super::Connection;
use super::socket::Socket;
use crate::dispatch::blocked::Unblock;
use crate::session::transaction::written_error;
use crate::shared::inbox::CloseReason;
use crate::shared::subscriptions::ChannelKind;
use crate::table::{by_path, permissions, script_rights};

impl<S: Socket> Connection<S> {
    /// Adopts the newest rules of the connection's user.
    pub(super) fn follow_users(&mut self) {
        let access = &self.port.options.access;
        self.users.note(access.is_current());
        if !self.users.are_current() {
            self.replies.unblock(Unblock::Denied);
        } else if std::mem::take(&mut self.session.is_provisional) {
            self.session.set_login(&self.port, access.anonymous());
        }
        let Some(old) = self
            .session
            .login()
            .filter(|login| access.is_outdated(login) && !self.session.is_provisional)
        else {
            return;
        };
        let login = access.refreshed(old).filter(|login| self.may_listen(&login.user));
        match &login {
            None if self.replies.is_empty() => {
                self.session.client.inbox.close(CloseReason::Killed);
                self.quit();
            }
            // Requests that have started are answered, such as the DELUSER of this very user.
            None => {
                self.port.clients.set_monitor(&self.session.client, false);
                self.port.channels.unsubscribe_all(&self.session.client);
                self.session.client.inbox.clear();
                self.replies.unblock(Unblock::Denied);
                self.abandon_requests();
            }
            // The client repeats its read, and is then denied.
            Some(login)
                if self
                    .replies
                    .requests_if_exclusive()
                    .any(|it| permissions::check(&login.user, it.spec, &it.args).is_err()) =>
            {
                self.replies.unblock(Unblock::Denied)
            }
            Some(_) => {}
        }
        self.session.set_login(&self.port, login);
    }

    /// Whether a user may go on receiving the messages that this connection has asked for.
    fn may_listen(&self, user: &User) -> bool {
        let client = &self.session.client;
        let allows = |kind| {
            let names = client.subscriptions().names(kind);
            let names = names.iter().map(|name| &name[..]);
            permissions::subscriptions(kind, names).all(|object| user.allows(object))
        };
        let monitor = by_path(b"monitor").filter(|_| client.is_monitor());
        [ChannelKind::Channel, ChannelKind::Sharded, ChannelKind::Pattern].into_iter().all(allows)
            && monitor
                .is_none_or(|row| permissions::check(user, &row.spec, &[Bytes::new()]).is_ok())
    }

    /// Whether the user may make the request in `args`. A denial is not recorded.
    pub(super) fn is_permitted(&self, spec: &Spec) -> bool {
        self.session
            .login()
            .is_some_and(|login| permissions::check(&login.user, spec, &self.args).is_ok())
    }

    /// Checks whether the request in `args` may start.
    pub(super) fn authorize(&self, spec: &Spec) -> Result<(), SyntaxError> {
        // MULTI grants nothing. If it were refused, the commands behind it might run one by one.
        if !self.users.are_current() && !matches!(spec.name, "QUIT" | "MULTI" | "DISCARD") {
            return Err(SyntaxError::UsersNotCurrent);
        }
        if !self.session.is_authenticated() && !spec.flags.no_auth {
            return Err(SyntaxError::NoAuth);
        }
        self.check(spec, &self.args).map_err(|denial| self.no_permission(&denial))
    }

    /// Checks that the user may run the commands that a script calls. `command` must be the one that will be
    /// proposed, because other clients may change which script a hash refers to.
    pub(super) fn authorize_calls(
        &self,
        spec: &Spec,
        args: &[Bytes],
        command: &Command,
    ) -> Result<(), SyntaxError> {
        let Command::Script(script) = command else { return Ok(()) };
        self.check_with(spec, args, |user| script_rights::check(user, script))
            .map_err(|denial| self.no_permission(&denial))
    }

    /// Tells the replicas what the connection's user lets a script use: commands, channels and undeclared keys.
    pub(super) fn grant_rights(&self, command: &mut Command) {
        let (Command::Script(script), Some(login)) = (command, self.session.login()) else {
            return;
        };
        let widest =
            if self.port.shards.map().len() == 1 { KeyScope::Shard } else { KeyScope::Slots };
        script_rights::grant(&login.user, script, widest);
    }

    fn no_permission(&self, denial: &Denial) -> SyntaxError {
        SyntaxError::NoPermission(match denial {
            Denial::Command(_) => denial.explain(&self.session.client.user()),
            _ => format!("No permissions to access a {}", denial.parts().0),
        })
    }

    /// Checks the permissions of a transaction's queued requests again, including the commands that its scripts
    /// call. Replaces each denied request by an error reply.
    pub(super) fn check_queued(&mut self) {
        for at in 0..self.session.transaction.sent().len() {
            if let Err(error) = self.check_queued_at(at) {
                self.session.transaction.refuse(at, written_error(&error, self.session.protocol));
            }
        }
    }

    fn check_queued_at(&self, at: usize) -> Result<(), SyntaxError> {
        let (spec, args) = &self.session.transaction.sent()[at];
        self.check(spec, args).map_err(|denial| {
            SyntaxError::NoLongerPermitted(match denial {
                Denial::Command(_) => "execute the command or subcommand",
                Denial::Key(_) => "touch the specified keys",
                Denial::Channel(_) => "access one of the channels used as arguments",
            })
        })?;
        let command = self.session.transaction.command_at(at);
        command.map_or(Ok(()), |command| self.authorize_calls(spec, args, command))
    }

    fn check(&self, spec: &Spec, args: &[Bytes]) -> Result<(), Denial> {
        self.check_with(spec, args, |user| permissions::check(user, spec, args))
    }

    /// Applies a check to the connection's user, and records a denial.
    fn check_with(
        &self,
        spec: &Spec,
        args: &[Bytes],
        check: impl FnOnce(&User) -> Result<(), Denial>,
    ) -> Result<(), Denial> {
        let Some(login) = self.session.login() else { return Ok(()) };
        check(&login.user).inspect_err(|denial| {
            self.session.record_denial(&self.port, denial.parts(), &login.name);
            self.session.client.audit(spec, args, audit::DENIED);
        })
    }
}
