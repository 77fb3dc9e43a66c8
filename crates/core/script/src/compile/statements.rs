//! Compiles statements. Each leaves the stack as it found it, so `break` and `return` have nothing
//! to clean up.

use ottavino::compiler::parser::{
    AssignmentStatement, AssignmentTarget, Block, CallSuffix, Expression, ForStatement,
    FunctionDefinition, IfStatement, LocalStatement, PrimaryExpression, Statement, SuffixPart,
    WhileStatement,
};

use super::builder::{Binding, Builder, Callee, Compiled};
use super::error::{Cause, Construct, quoted};
use super::expressions::as_suffixed;
use super::parse::{Word, line_of};
use crate::limits::TARGETS_MAX;
use crate::program::{Address, LoopKind, Op};

impl Builder {
    /// Compiles the body of the script or of a function. A body that reaches its end returns no value.
    pub(super) fn body(&mut self, block: &Block<Word>) -> Compiled {
        self.block(block)?;
        if block.return_statement.is_none() {
            self.emit(Op::Mark);
            self.emit(Op::Return);
        }
        Ok(())
    }

    fn block(&mut self, block: &Block<Word>) -> Compiled {
        self.scoped(|this| {
            for statement in &block.statements {
                this.line = line_of(statement.line_number);
                this.statement(statement)?;
            }
            if let Some(statement) = &block.return_statement {
                this.line = line_of(statement.line_number);
                this.marked_values(&statement.returns)?;
                this.emit(Op::Return);
            }
            Ok(())
        })
    }

    fn statement(&mut self, statement: &Statement<Word>) -> Compiled {
        match statement {
            Statement::If(statement) => self.if_statement(statement),
            Statement::Do(block) => self.block(block),
            Statement::For(statement) => self.for_statement(statement),
            Statement::Break => self.break_statement(),
            Statement::LocalStatement(statement) => self.local_statement(statement),
            Statement::Assignment(statement) => self.assignment(statement),
            Statement::LocalFunction(statement) => {
                self.bind(&statement.name, Binding::Unfinished)?;
                let callee = self.function(&statement.definition)?;
                self.rebind(&statement.name, Binding::Function(callee));
                Ok(())
            }
            Statement::FunctionCall(statement) => {
                self.emit(Op::Mark);
                self.call(&statement.head.primary, &statement.head.suffixes, &statement.call)?;
                self.emit(Op::Adjust(0));
                Ok(())
            }
            Statement::While(statement) => self.while_statement(statement),
            Statement::Repeat(_) => self.refuse(Construct::Repeat),
            Statement::Function(_) => self.refuse(Construct::GlobalFunction),
            Statement::Label(_) | Statement::Goto(_) => self.refuse(Construct::Goto),
        }
    }

    /// Compiles a function where it is defined, with a jump over it.
    pub(super) fn function(&mut self, definition: &FunctionDefinition<Word>) -> Compiled<Callee> {
        if definition.has_varargs {
            return self.refuse(Construct::VarArgs);
        }
        let over = self.reserve();
        let entry = self.here();
        let outer_breaks = self.breaks.take();
        self.scoped(|this| {
            this.emit(Op::Adjust(this.count_of_locals(definition.parameters.len())?));
            this.declare_all(&definition.parameters)?;
            this.body(&definition.body)
        })?;
        self.breaks = outer_breaks;
        self.resolve(over, Op::Jump);
        Ok(Callee::Local(entry))
    }

    fn count_of_locals(&self, count: usize) -> Compiled<u8> {
        u8::try_from(count).or_else(|_| self.refuse(Cause::TooManyLocals))
    }

    fn if_statement(&mut self, statement: &IfStatement<Word>) -> Compiled {
        let mut exits = Vec::new();
        for (condition, block) in [&statement.if_part].into_iter().chain(&statement.else_if_parts) {
            self.value(condition)?;
            let skip = self.reserve();
            self.block(block)?;
            exits.push(self.reserve());
            self.resolve(skip, Op::JumpUnless);
        }
        if let Some(block) = &statement.else_part {
            self.block(block)?;
        }
        for exit in exits {
            self.resolve(exit, Op::Jump);
        }
        Ok(())
    }

    fn for_statement(&mut self, statement: &ForStatement<Word>) -> Compiled {
        match statement {
            ForStatement::Numeric { name, initial, limit, step, body } => {
                self.emit(Op::Mark);
                self.value(initial)?;
                self.value(limit)?;
                match step {
                    Some(step) => self.value(step)?,
                    None => self.number(1.0),
                }
                self.scoped(|this| this.repeat(LoopKind::Range, name, None, body))
            }
            ForStatement::Generic { names, arguments, body } => {
                let Some((kind, arguments)) = self.iterator(arguments) else {
                    return self.refuse(Construct::Iterator);
                };
                let ([key] | [key, _]) = names.as_slice() else {
                    return self.refuse(Construct::Iterator);
                };
                self.marked_values(arguments)?;
                self.scoped(|this| this.repeat(kind, key, names.get(1), body))
            }
        }
    }

    /// Recognises `ipairs(..)` and `pairs(..)`, and returns the arguments.
    fn iterator<'a>(
        &self,
        expressions: &'a [Expression<Word>],
    ) -> Option<(LoopKind, &'a [Expression<Word>])> {
        let [expression] = expressions else { return None };
        let call = as_suffixed(expression)?;
        let PrimaryExpression::Name(name) = &call.primary else { return None };
        let [SuffixPart::Call(CallSuffix::Function(arguments))] = call.suffixes.as_slice() else {
            return None;
        };
        let kind = match &name.text[..] {
            b"ipairs" => LoopKind::Ipairs,
            b"pairs" => LoopKind::Pairs,
            _ => return None,
        };
        self.lookup(name).is_none().then_some((kind, arguments))
    }

    /// Compiles a `for` loop whose operands are the values above the stack's newest mark.
    fn repeat(
        &mut self,
        kind: LoopKind,
        key: &Word,
        value: Option<&Word>,
        body: &Block<Word>,
    ) -> Compiled {
        let slot = self.declare(key)?;
        self.emit(Op::Start(kind, slot));
        let top = self.here();
        let next = self.reserve();
        match (kind, value) {
            (LoopKind::Range, _) => {}
            (LoopKind::Ipairs | LoopKind::Pairs, Some(value)) => self.declare_all([value])?,
            (LoopKind::Ipairs | LoopKind::Pairs, None) => self.emit(Op::Pop),
        }
        self.emit(Op::Set(slot));
        self.loop_body(top, body)?;
        self.resolve(next, |end| Op::Next(slot, end));
        Ok(())
    }

    fn while_statement(&mut self, statement: &WhileStatement<Word>) -> Compiled {
        let top = self.here();
        self.value(&statement.condition)?;
        let exit = self.reserve();
        self.loop_body(top, &statement.block)?;
        self.resolve(exit, Op::JumpUnless);
        Ok(())
    }

    /// Compiles a loop's body, followed by a jump back to `top`. Each `break` in the body jumps past the loop.
    fn loop_body(&mut self, top: Address, body: &Block<Word>) -> Compiled {
        let outer_breaks = self.breaks.replace(Vec::new());
        self.block(body)?;
        self.emit(Op::Jump(top));
        for exit in std::mem::replace(&mut self.breaks, outer_breaks).unwrap_or_default() {
            self.resolve(exit, Op::Jump);
        }
        Ok(())
    }

    fn break_statement(&mut self) -> Compiled {
        let exit = self.reserve();
        let Some(breaks) = &mut self.breaks else {
            return self.refuse(Cause::BreakOutsideLoop);
        };
        breaks.push(exit);
        Ok(())
    }

    fn local_statement(&mut self, statement: &LocalStatement<Word>) -> Compiled {
        if statement.names.iter().any(|(_, attributes)| attributes.is_const()) {
            return self.refuse(Construct::Attribute);
        }
        let names = statement.names.iter().map(|(name, _)| name);
        if names.len() != statement.values.len() {
            self.exactly(self.count_of_locals(names.len())?, &statement.values)?;
            return self.declare_all(names);
        }
        // No name is in scope before all values are compiled.
        let mut functions = Vec::new();
        let mut variables = Vec::new();
        for (name, value) in names.zip(&statement.values) {
            if let Some(callee) = self.as_callee(value)? {
                functions.push((name, callee));
            } else {
                self.value(value)?;
                variables.push(name);
            }
        }
        for (name, callee) in functions {
            self.bind(name, Binding::Function(callee))?;
        }
        self.declare_all(variables)
    }

    /// Compiles an assignment. As in Lua, all expressions are evaluated before any target is assigned.
    fn assignment(&mut self, statement: &AssignmentStatement<Word>) -> Compiled {
        let targets = &statement.targets;
        if targets.len() > TARGETS_MAX {
            return self.refuse(Cause::TooManyTargets);
        }
        let has_fields = targets.iter().any(|it| matches!(it, AssignmentTarget::Field(..)));
        if has_fields {
            self.emit(Op::Mark);
        }
        let mut stores = Vec::new();
        let mut offset = 0;
        for target in targets {
            match target {
                AssignmentTarget::Name(name) => {
                    let Some(Binding::Variable(slot)) = self.lookup(name) else {
                        return Err(Cause::NotAssignable(quoted(&name.text)).at(name.line));
                    };
                    stores.push(Op::Set(slot));
                }
                AssignmentTarget::Field(table, key) => {
                    self.suffixed(&table.primary, &table.suffixes)?;
                    self.key(key)?;
                    stores.push(Op::Store(offset));
                    offset += 2;
                }
            }
        }
        self.exactly(targets.len() as u8, &statement.values)?;
        for store in stores.into_iter().rev() {
            self.emit(store);
        }
        if has_fields {
            self.emit(Op::Adjust(0));
        }
        Ok(())
    }
}
