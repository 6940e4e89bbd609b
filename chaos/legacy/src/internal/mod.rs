//! Conversions between the released types and the engine's. **Not an API**: only the `paxosctl` crate uses this module.

mod forward_backend;

use std::collections::BTreeMap;

/// A released type with a counterpart in the engine.
///
/// Implementations destructure without `..` and match without a wildcard, so that a new field or variant of the engine
/// does not compile until it is handled.
pub trait Convert: Sized {
    type Engine;

    fn into_engine(self) -> Self::Engine;

    fn from_engine(value: Self::Engine) -> Self;

    fn to_engine(&self) -> Self::Engine
    where
        Self: Clone,
    {
        self.clone().into_engine()
    }
}

/// Converts an engine's value to the released type that the context requires.
pub fn released<T: Convert>(value: T::Engine) -> T {
    T::from_engine(value)
}

/// Applies an engine's mutation to a released value.
pub fn edit<T: Convert + Clone, R>(value: &mut T, change: impl FnOnce(&mut T::Engine) -> R) -> R {
    let mut converted = value.to_engine();
    let result = change(&mut converted);
    *value = released(converted);
    result
}

impl<T: Convert> Convert for Option<T> {
    type Engine = Option<T::Engine>;

    fn into_engine(self) -> Self::Engine {
        self.map(T::into_engine)
    }

    fn from_engine(value: Self::Engine) -> Self {
        value.map(T::from_engine)
    }
}

impl<T: Convert> Convert for Box<T> {
    type Engine = Box<T::Engine>;

    fn into_engine(self) -> Self::Engine {
        Box::new(T::into_engine(*self))
    }

    fn from_engine(value: Self::Engine) -> Self {
        Box::new(T::from_engine(*value))
    }
}

impl<T: Convert> Convert for Vec<T> {
    type Engine = Vec<T::Engine>;

    fn into_engine(self) -> Self::Engine {
        self.into_iter().map(T::into_engine).collect()
    }

    fn from_engine(value: Self::Engine) -> Self {
        value.into_iter().map(T::from_engine).collect()
    }
}

impl<T: Convert> Convert for BTreeMap<String, T> {
    type Engine = BTreeMap<String, T::Engine>;

    fn into_engine(self) -> Self::Engine {
        self.into_iter()
            .map(|(key, it)| (key, T::into_engine(it)))
            .collect()
    }

    fn from_engine(value: Self::Engine) -> Self {
        value
            .into_iter()
            .map(|(key, it)| (key, T::from_engine(it)))
            .collect()
    }
}

impl<T: Convert> Convert for (T, u32) {
    type Engine = (T::Engine, u32);

    fn into_engine(self) -> Self::Engine {
        (T::into_engine(self.0), self.1)
    }

    fn from_engine(value: Self::Engine) -> Self {
        (T::from_engine(value.0), value.1)
    }
}

/// Implements [`Convert`] for a struct. The fields before `;` are moved, and those after it converted; `as` gives the
/// engine's name of a field. Each of the two optional blocks takes the remaining fields of one side as variables, and
/// binds those of the other side.
#[doc(hidden)]
#[macro_export]
macro_rules! convert_struct {
    ($name:ident = $engine:ty {
        $($same:ident $(as $same_to:ident)?),* $(; $($other:ident $(as $other_to:ident)?),*)?
    } $(into_engine($($old:ident),*) { $($into:tt)* } from_engine($($new:ident),*) { $($from:tt)* })?) => {
        impl $crate::internal::Convert for $name {
            type Engine = $engine;

            fn into_engine(self) -> $engine {
                let $name { $($same,)* $($($other,)*)? $($($old,)*)? } = self;
                $($(let $other = $other.into_engine();)*)?
                $($($into)*)?
                Self::Engine { $($($same_to:)? $same,)* $($($($other_to:)? $other,)*)? $($($new,)*)? }
            }

            fn from_engine(value: $engine) -> $name {
                let Self::Engine { $($($same_to:)? $same,)* $($($($other_to:)? $other,)*)? $($($new,)*)? } = value;
                $($($from)*)?
                $name { $($same,)* $($($other: $crate::internal::released($other),)*)? $($($old,)*)? }
            }
        }
    };
}

/// Implements [`Convert`] for an enum, with fields as in `convert_struct`. The two optional blocks hold the match arms
/// of the variants that differ; in them, `Engine` names the engine's enum.
#[doc(hidden)]
#[macro_export]
macro_rules! convert_enum {
    ($name:ident = $engine:ty {
        $($variant:ident
            $({ $($same:ident),* $(; $($other:ident),*)? })?
            $(( $($plain:ident),* $(; $inner:ident)? ))?
        ),*
    } $(into_engine { $($into:tt)* } from_engine { $($from:tt)* })?) => {
        const _: () = {
            type Engine = $engine;

            impl $crate::internal::Convert for $name {
                type Engine = Engine;

                fn into_engine(self) -> Engine {
                    match self {
                        $($name::$variant $({ $($same,)* $($($other),*)? })? $(($($plain,)* $($inner)?))? => {
                            Engine::$variant
                                $({ $($same,)* $($($other: $other.into_engine()),*)? })?
                                $(($($plain,)* $($inner.into_engine())?))?
                        })*
                        $($($into)*)?
                    }
                }

                fn from_engine(value: Engine) -> $name {
                    match value {
                        $(Engine::$variant $({ $($same,)* $($($other),*)? })? $(($($plain,)* $($inner)?))? => {
                            $name::$variant
                                $({ $($same,)* $($($other: $crate::internal::released($other)),*)? })?
                                $(($($plain,)* $($crate::internal::released($inner))?))?
                        })*
                        $($($from)*)?
                    }
                }
            }
        };
    };
}

/// Implements [`Convert`] for a newtype around the engine's type.
macro_rules! convert_wrapper {
    ($name:ident = $engine:ty) => {
        impl $crate::internal::Convert for $name {
            type Engine = $engine;

            fn into_engine(self) -> $engine {
                self.0
            }

            fn from_engine(value: $engine) -> $name {
                $name(value)
            }
        }
    };
}

/// Implements `Display` by that of the engine's type.
macro_rules! display_as_engine {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&$crate::internal::Convert::to_engine(self), f)
            }
        }
    };
}

pub(crate) use {convert_wrapper, display_as_engine};
