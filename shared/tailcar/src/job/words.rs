//! Enums that the database stores as text.

/// Declares such an enum, with a list of all variants and the conversions from and to text.
macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $name { $($(#[$doc])* $variant,)* }

        impl $name {
            /// Every variant, in the order above.
            pub const ALL: [Self; [$($text),*].len()] = [$(Self::$variant),*];

            /// Its text, which [`Self::parse`] reads.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }

            /// The variant stored as `text`; `None` if there is none.
            pub fn parse(text: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|word| word.as_str() == text)
            }
        }
    };
}
pub(crate) use words;
