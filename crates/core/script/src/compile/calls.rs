//! Compiles calls. A function is never a value, so every call names what it calls, and the commands
//! of a script are known before it runs.

use ottavino::compiler::parser::{
    CallSuffix, Expression, FieldSuffix, PrimaryExpression, SimpleExpression, SuffixPart,
};

use super::builder::{Binding, Builder, Callee, Compiled};
use super::error::{Cause, Construct, quoted};
use super::expressions::{as_simple, as_suffixed};
use super::parse::Word;
use crate::limits::NESTING_MAX;
use crate::program::{Builtin, CallSite, OnError, Op, Unary};
use crate::template;

/// A name and the field after it, if there is one, such as `math.floor`.
pub(super) struct Path(Vec<u8>);

impl Path {
    pub(super) fn new(name: &Word, suffixes: &[SuffixPart<Word>]) -> Self {
        match suffixes.first() {
            Some(SuffixPart::Field(FieldSuffix::Named(field))) => {
                Self([&name.text[..], b".", &field.text[..]].concat())
            }
            Some(_) | None => Self(name.text.to_vec()),
        }
    }

    pub(super) fn is(&self, path: &str) -> bool {
        // Valkey has `server` as another name for `redis`.
        match (self.0.strip_prefix(b"server."), path.strip_prefix("redis.")) {
            (Some(field), Some(wanted)) => field == wanted.as_bytes(),
            _ => self.0 == path.as_bytes(),
        }
    }

    /// The built-in function that this path, such as `math.floor`, names; `None` if there is none.
    pub(super) fn callee(&self) -> Option<Callee> {
        let special = [
            ("redis.call", Callee::Command(OnError::Raise)),
            ("redis.pcall", Callee::Command(OnError::Return)),
            ("pcall", Callee::Pcall),
        ];
        let builtins = Builtin::ALL.iter().map(|it| (it.path(), Callee::Builtin(*it)));
        let mut library = special.into_iter().chain(builtins);
        library.find(|(path, _)| self.is(path)).map(|(_, callee)| callee)
    }

    /// The instruction that pushes the built-in constant that this path names, such as `math.huge`.
    pub(super) fn constant(&self) -> Option<Op> {
        let constants =
            [("math.huge", Op::Number(f64::INFINITY.to_bits())), ("cjson.null", Op::Null)];
        constants.into_iter().find(|(path, _)| self.is(path)).map(|(_, op)| op)
    }

    pub(super) fn quoted(&self) -> String {
        quoted(&self.0)
    }
}

fn as_literal(expression: &Expression<Word>) -> Option<&Word> {
    let SimpleExpression::String(word) = as_simple(expression)? else { return None };
    Some(word)
}

impl Builder {
    /// The expression as a library path such as `math.floor`. `None` unless it is just a name with at
    /// most one field, and no local name hides that name.
    pub(super) fn library_path(
        &self,
        primary: &PrimaryExpression<Word>,
        suffixes: &[SuffixPart<Word>],
    ) -> Option<Path> {
        let PrimaryExpression::Name(name) = primary else { return None };
        let is_path = matches!(suffixes, [] | [SuffixPart::Field(FieldSuffix::Named(_))]);
        (is_path && self.lookup(name).is_none()).then(|| Path::new(name, suffixes))
    }

    /// The function that an expression names or defines; `None` if it is something else.
    pub(super) fn as_callee(&mut self, expression: &Expression<Word>) -> Compiled<Option<Callee>> {
        if let Some(SimpleExpression::Function(definition)) = as_simple(expression) {
            return self.function(definition).map(Some);
        }
        match as_suffixed(expression) {
            Some(suffixed) => self.named_callee(&suffixed.primary, &suffixed.suffixes),
            None => Ok(None),
        }
    }

    fn named_callee(
        &self,
        primary: &PrimaryExpression<Word>,
        suffixes: &[SuffixPart<Word>],
    ) -> Compiled<Option<Callee>> {
        let PrimaryExpression::Name(name) = primary else { return Ok(None) };
        match self.lookup(name) {
            Some(Binding::Unfinished) => Err(Cause::Recursion(quoted(&name.text)).at(name.line)),
            Some(Binding::Function(callee)) if suffixes.is_empty() => Ok(Some(callee)),
            Some(Binding::Function(_) | Binding::Variable(_)) => Ok(None),
            None => Ok(self.library_path(primary, suffixes).and_then(|path| path.callee())),
        }
    }

    /// Compiles a function call, leaving all its results on the stack. `primary` and `suffixes` name the
    /// function.
    pub(super) fn call(
        &mut self,
        primary: &PrimaryExpression<Word>,
        suffixes: &[SuffixPart<Word>],
        call: &CallSuffix<Word>,
    ) -> Compiled {
        if let PrimaryExpression::Name(name) = primary {
            self.line = name.line;
        }
        let arguments = match call {
            CallSuffix::Function(arguments) => arguments,
            CallSuffix::Method(name, arguments) => {
                return self.method_call(primary, suffixes, name, arguments);
            }
        };
        let Some(callee) = self.named_callee(primary, suffixes)? else {
            return match self.library_path(primary, suffixes) {
                Some(path) if path.is("pairs") || path.is("ipairs") => {
                    self.refuse(Construct::Iterator)
                }
                Some(path) => self.refuse(Cause::Unknown(path.quoted())),
                None => self.refuse(Construct::CallOfValue),
            };
        };
        if let Callee::Pcall = callee {
            return self.pcall(arguments);
        }
        let op = self.prepare_call(callee, arguments)?;
        self.emit(op);
        Ok(())
    }

    /// Compiles the method call `text:name(..)` as `string.name(text, ..)`, since only strings have methods.
    fn method_call(
        &mut self,
        primary: &PrimaryExpression<Word>,
        suffixes: &[SuffixPart<Word>],
        name: &Word,
        arguments: &[Expression<Word>],
    ) -> Compiled {
        let path = Path([b"string.", &name.text[..]].concat());
        let Some(Callee::Builtin(builtin)) = path.callee() else {
            return Err(Cause::Unknown(path.quoted()).at(name.line));
        };
        // Each call of a chain recurses into those before it.
        if self.methods_depth == NESTING_MAX {
            return self.refuse(Cause::TooDeep);
        }
        if builtin == Builtin::Format {
            self.check_format(match (primary, suffixes) {
                (PrimaryExpression::GroupedExpression(receiver), []) => Some(receiver),
                _ => None,
            })?;
        }
        self.emit(Op::Mark);
        self.methods_depth += 1;
        self.suffixed(primary, suffixes)?;
        self.line = name.line;
        self.emit(Op::Unary(Unary::Receiver));
        self.values(arguments)?;
        self.methods_depth -= 1;
        self.line = name.line;
        self.emit(Op::Builtin(builtin));
        Ok(())
    }

    fn check_format(&self, format: Option<&Expression<Word>>) -> Compiled {
        match format.and_then(as_literal).and_then(|word| template::pieces(&word.text)) {
            Some(_) => Ok(()),
            None => self.refuse(Cause::Format),
        }
    }

    /// Compiles a call of `pcall`. An error in an argument is not caught, because Lua evaluates the arguments
    /// before it calls `pcall`.
    fn pcall(&mut self, arguments: &[Expression<Word>]) -> Compiled {
        let Some((function, arguments)) = arguments.split_first() else {
            return self.refuse(Construct::CallOfValue);
        };
        let Some(callee) = self.as_callee(function)? else {
            // This names an unknown function, such as `cmsgpack.unpack`.
            self.value(function)?;
            return self.refuse(Construct::CallOfValue);
        };
        self.emit(Op::True);
        let op = self.prepare_call(callee, arguments)?;
        let protection = self.reserve();
        self.emit(op);
        self.emit(Op::EndTry);
        self.resolve(protection, Op::Try);
        Ok(())
    }

    /// Emits the instructions that push a mark and the arguments. Returns the instruction that makes the
    /// call.
    fn prepare_call(&mut self, callee: Callee, mut arguments: &[Expression<Word>]) -> Compiled<Op> {
        let line = self.line;
        let op = match callee {
            Callee::Local(entry) => Op::Call(entry),
            Callee::Builtin(Builtin::Format) => {
                self.check_format(arguments.first())?;
                Op::Builtin(Builtin::Format)
            }
            Callee::Builtin(builtin) => Op::Builtin(builtin),
            Callee::Command(on_error) => match take_literal(&mut arguments) {
                Some(name) => {
                    let command = name.text.to_ascii_lowercase().into();
                    let first_argument = take_literal(&mut arguments).map(|word| word.text.clone());
                    Op::Command(self.add_call(CallSite { line, command, first_argument }), on_error)
                }
                None => Op::ComputedCommand(on_error),
            },
            Callee::Pcall => return self.refuse(Construct::NestedPcall),
        };
        self.marked_values(arguments)?;
        self.line = line;
        Ok(op)
    }
}

/// Takes the first argument, if it is a string literal.
fn take_literal<'a>(arguments: &mut &'a [Expression<Word>]) -> Option<&'a Word> {
    let (first, rest) = arguments.split_first()?;
    let word = as_literal(first)?;
    *arguments = rest;
    Some(word)
}
