//! Compiles Lua expressions, except for calls. It recurses on nested expressions, whose depth the module
//! `parse` has limited.

use ottavino::compiler::parser::{
    BinaryOperator, ConstructorField, Expression, FieldSuffix, HeadExpression, PrimaryExpression,
    RecordKey, SimpleExpression, SuffixPart, SuffixedExpression, TableConstructor, UnaryOperator,
};

use super::builder::{Binding, Builder, Compiled};
use super::calls::Path;
use super::error::{Cause, Construct};
use super::parse::Word;
use crate::program::{ARGV_SLOT, Address, Binary, KEYS_SLOT, Op, Unary};

/// Returns the expression as a simple expression; `None` if it has a unary or binary operator.
pub(super) fn as_simple(expression: &Expression<Word>) -> Option<&SimpleExpression<Word>> {
    match &*expression.head {
        HeadExpression::Simple(simple) if expression.tail.is_empty() => Some(simple),
        HeadExpression::Simple(_) | HeadExpression::UnaryOperator(..) => None,
    }
}

/// Returns the expression if it is a name or a parenthesised expression, followed by any fields and
/// calls; otherwise `None`.
pub(super) fn as_suffixed(expression: &Expression<Word>) -> Option<&SuffixedExpression<Word>> {
    let SimpleExpression::Suffixed(suffixed) = as_simple(expression)? else { return None };
    Some(suffixed)
}

impl Builder {
    /// Compiles an expression so that it pushes exactly one value onto the stack.
    pub(super) fn value(&mut self, expression: &Expression<Word>) -> Compiled {
        match &*expression.head {
            HeadExpression::Simple(simple) => self.simple(simple)?,
            HeadExpression::UnaryOperator(operator, operand) => self.unary(*operator, operand)?,
        }
        for (operator, right) in &expression.tail {
            self.binary(*operator, right)?;
        }
        Ok(())
    }

    /// Pushes all results of a call, or the one value of anything else.
    fn all_values(&mut self, expression: &Expression<Word>) -> Compiled {
        if let Some(suffixed) = as_suffixed(expression)
            && let [callee @ .., SuffixPart::Call(call)] = suffixed.suffixes.as_slice()
        {
            return self.call(&suffixed.primary, callee, call);
        }
        self.value(expression)
    }

    /// Compiles a list of expressions: pushes a mark, which notes the stack's height, and then their
    /// values. Each gives one value, except that a call at the end of the list gives all its results.
    pub(super) fn marked_values(&mut self, expressions: &[Expression<Word>]) -> Compiled {
        self.emit(Op::Mark);
        self.values(expressions)
    }

    /// Compiles a list of expressions like [`Self::marked_values`], but pushes no mark: the caller has
    /// already pushed one.
    pub(super) fn values(&mut self, expressions: &[Expression<Word>]) -> Compiled {
        let Some((last, others)) = expressions.split_last() else { return Ok(()) };
        for expression in others {
            self.value(expression)?;
        }
        self.all_values(last)
    }

    /// Compiles a list of expressions to push exactly `count` values, dropping extra ones or adding
    /// nils.
    pub(super) fn exactly(&mut self, count: u8, expressions: &[Expression<Word>]) -> Compiled {
        if expressions.len() == usize::from(count) {
            return expressions.iter().try_for_each(|expression| self.value(expression));
        }
        self.marked_values(expressions)?;
        self.emit(Op::Adjust(count));
        Ok(())
    }

    pub(super) fn number(&mut self, number: f64) {
        self.emit(Op::Number(number.to_bits()));
    }

    fn text(&mut self, word: &Word) {
        self.line = word.line;
        self.emit(Op::Text(word.text.clone()));
    }

    fn simple(&mut self, simple: &SimpleExpression<Word>) -> Compiled {
        match simple {
            SimpleExpression::Nil => self.emit(Op::Nil),
            SimpleExpression::False => self.emit(Op::False),
            SimpleExpression::True => self.emit(Op::True),
            SimpleExpression::Float(number) => self.number(*number),
            SimpleExpression::Integer(integer) => self.number(*integer as f64),
            SimpleExpression::String(word) => self.text(word),
            SimpleExpression::TableConstructor(table) => self.table(table)?,
            SimpleExpression::Suffixed(it) => self.suffixed(&it.primary, &it.suffixes)?,
            SimpleExpression::VarArgs => self.refuse(Construct::VarArgs)?,
            SimpleExpression::Function(_) => self.refuse(Construct::FunctionValue)?,
        }
        Ok(())
    }

    fn unary(&mut self, operator: UnaryOperator, operand: &Expression<Word>) -> Compiled {
        let operator = match operator {
            UnaryOperator::Not => Unary::Not,
            UnaryOperator::Minus => Unary::Minus,
            UnaryOperator::Len => Unary::Length,
            UnaryOperator::BitNot => return self.refuse(Construct::Operator("~")),
        };
        self.value(operand)?;
        self.emit(Op::Unary(operator));
        Ok(())
    }

    /// Compiles a binary operator and its right operand. The code that pushes the left operand must already be
    /// emitted.
    fn binary(&mut self, operator: BinaryOperator, right: &Expression<Word>) -> Compiled {
        let operator = match operator {
            BinaryOperator::And => return self.short_circuit(Op::And, right),
            BinaryOperator::Or => return self.short_circuit(Op::Or, right),
            BinaryOperator::Add => Binary::Add,
            BinaryOperator::Sub => Binary::Subtract,
            BinaryOperator::Mul => Binary::Multiply,
            BinaryOperator::Div => Binary::Divide,
            BinaryOperator::Mod => Binary::Modulo,
            BinaryOperator::Pow => Binary::Power,
            BinaryOperator::Concat => Binary::Concat,
            BinaryOperator::Equal => Binary::Equal,
            BinaryOperator::NotEqual => Binary::NotEqual,
            BinaryOperator::LessThan => Binary::Less,
            BinaryOperator::LessEqual => Binary::LessOrEqual,
            BinaryOperator::GreaterThan => Binary::Greater,
            BinaryOperator::GreaterEqual => Binary::GreaterOrEqual,
            BinaryOperator::IDiv => return self.refuse(Construct::Operator("//")),
            BinaryOperator::BitAnd => return self.refuse(Construct::Operator("&")),
            BinaryOperator::BitOr => return self.refuse(Construct::Operator("|")),
            BinaryOperator::BitXor => return self.refuse(Construct::Operator("~")),
            BinaryOperator::ShiftLeft => return self.refuse(Construct::Operator("<<")),
            BinaryOperator::ShiftRight => return self.refuse(Construct::Operator(">>")),
        };
        self.value(right)?;
        self.emit(Op::Binary(operator));
        Ok(())
    }

    fn short_circuit(&mut self, op: fn(Address) -> Op, right: &Expression<Word>) -> Compiled {
        let skip = self.reserve();
        self.value(right)?;
        self.resolve(skip, op);
        Ok(())
    }

    fn table(&mut self, table: &TableConstructor<Word>) -> Compiled {
        self.emit(Op::Mark);
        self.emit(Op::NewTable);
        for (index, field) in table.fields.iter().enumerate() {
            let is_last = index + 1 == table.fields.len();
            match field {
                ConstructorField::Array(item) if is_last => self.all_values(item)?,
                ConstructorField::Array(item) => self.value(item)?,
                ConstructorField::Record(key, value) => {
                    match key {
                        RecordKey::Named(name) => self.text(name),
                        RecordKey::Indexed(key) => self.value(key)?,
                    }
                    self.value(value)?;
                    self.emit(Op::Field);
                }
            }
        }
        self.emit(Op::Fill);
        Ok(())
    }

    /// Compiles an expression such as `a.b(c)[d]` so that it pushes one value: first the part up to the
    /// last call, then the field accesses after it.
    pub(super) fn suffixed(
        &mut self,
        primary: &PrimaryExpression<Word>,
        suffixes: &[SuffixPart<Word>],
    ) -> Compiled {
        let last_call = suffixes.iter().rposition(|it| matches!(it, SuffixPart::Call(_)));
        let (start, fields) = suffixes.split_at(last_call.map_or(0, |at| at + 1));
        if let [callee @ .., SuffixPart::Call(call)] = start {
            self.emit(Op::Mark);
            self.call(primary, callee, call)?;
            self.emit(Op::Adjust(1));
        } else if let Some(op) = self.library_path(primary, fields).and_then(|it| it.constant()) {
            self.emit(op);
            return Ok(());
        } else {
            match primary {
                PrimaryExpression::GroupedExpression(inner) => self.value(inner)?,
                PrimaryExpression::Name(name) => self.variable(name, fields)?,
            }
        }
        for suffix in fields {
            if let SuffixPart::Field(key) = suffix {
                self.key(key)?;
                self.emit(Op::Index);
            }
        }
        Ok(())
    }

    /// Emits the instruction that pushes the variable `name`. `fields` is used only for the error if `name` is
    /// not a variable.
    fn variable(&mut self, name: &Word, fields: &[SuffixPart<Word>]) -> Compiled {
        self.line = name.line;
        let slot = match self.lookup(name) {
            Some(Binding::Variable(slot)) => slot,
            None if name.text == "KEYS" => KEYS_SLOT,
            None if name.text == "ARGV" => ARGV_SLOT,
            binding => {
                let path = Path::new(name, fields);
                let is_function = binding.is_some() || path.callee().is_some();
                let cause = if is_function { Cause::FunctionAsValue } else { Cause::Unknown };
                return self.refuse(cause(path.quoted()));
            }
        };
        self.emit(Op::Get(slot));
        Ok(())
    }

    pub(super) fn key(&mut self, key: &FieldSuffix<Word>) -> Compiled {
        match key {
            FieldSuffix::Named(name) => self.text(name),
            FieldSuffix::Indexed(key) => self.value(key)?,
        }
        Ok(())
    }
}
