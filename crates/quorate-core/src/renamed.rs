//! The macro that keeps the old name of a renamed item working.

/// Declares `old = new`: a hidden, deprecated alias of a type, a constant, a function or a method.
///
/// Inside an `impl` block, `const Old = New` is an alias of an enum variant or of another constant of that type.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed {
    (@alias $new:ident $($item:tt)*) => {
        #[doc(hidden)]
        #[deprecated = concat!("renamed to `", stringify!($new), "`")]
        $($item)*
    };

    (type $old:ident $(<$($parameter:tt),+>)? = $new:ident) => {
        $crate::renamed! { @alias $new pub type $old $(<$($parameter),+>)? = $new $(<$($parameter),+>)?; }
    };
    (const $old:ident: $type:ty = $new:ident) => {
        $crate::renamed! { @alias $new pub const $old: $type = $new; }
    };
    (const $old:ident = $new:ident) => {
        $crate::renamed! { @alias $new #[allow(non_upper_case_globals)] pub const $old: Self = Self::$new; }
    };

    (async fn $old:ident(&self $(, $name:ident: $type:ty)*) -> $output:ty = $new:ident) => {
        $crate::renamed! { @alias $new
            pub async fn $old(&self $(, $name: $type)*) -> $output { self.$new($($name),*).await }
        }
    };
    // `$head` is `fn old` or `const fn old`.
    ($(#[$attribute:meta])* $($head:ident)+ (&self $(, $name:ident: $type:ty)*) $(-> $output:ty)? = $new:ident) => {
        $crate::renamed! { @alias $new $(#[$attribute])*
            pub $($head)+ (&self $(, $name: $type)*) $(-> $output)? { self.$new($($name),*) }
        }
    };
    ($(#[$attribute:meta])* $($head:ident)+ (&mut self $(, $name:ident: $type:ty)*) $(-> $output:ty)? = $new:ident) => {
        $crate::renamed! { @alias $new $(#[$attribute])*
            pub $($head)+ (&mut self $(, $name: $type)*) $(-> $output)? { self.$new($($name),*) }
        }
    };
    ($(#[$attribute:meta])* $($head:ident)+ (self $(, $name:ident: $type:ty)*) $(-> $output:ty)? = $new:ident) => {
        $crate::renamed! { @alias $new $(#[$attribute])*
            pub $($head)+ (self $(, $name: $type)*) $(-> $output)? { self.$new($($name),*) }
        }
    };
    ($(#[$attribute:meta])* $($head:ident)+ ($($name:ident: $type:ty),*) $(-> $output:ty)? = Self::$new:ident) => {
        $crate::renamed! { @alias $new $(#[$attribute])*
            pub $($head)+ ($($name: $type),*) $(-> $output)? { Self::$new($($name),*) }
        }
    };
    ($(#[$attribute:meta])* $($head:ident)+ ($($name:ident: $type:ty),*) $(-> $output:ty)? = $new:ident) => {
        $crate::renamed! { @alias $new $(#[$attribute])*
            pub $($head)+ ($($name: $type),*) $(-> $output)? { $new($($name),*) }
        }
    };
}
