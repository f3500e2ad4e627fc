namespace AspireRedis.Coordination;

/// <summary>Ends a program that does not catch its refusal. The runtime would print a stack trace, and exit as after a crash.</summary>
internal static class RefusalExit
{
    private static int s_isInstalled;

    public static void Install()
    {
        if (Interlocked.Exchange(ref s_isInstalled, 1) == 0)
        {
            AppDomain.CurrentDomain.UnhandledException += (_, unhandled) => ExitIfRefused(unhandled.ExceptionObject);
        }
    }

    private static void ExitIfRefused(object failure)
    {
        // A host combines the exceptions of several deployments.
        object[] causes = failure is AggregateException combined ? [.. combined.Flatten().InnerExceptions] : [failure];
        var reasons = causes.OfType<ReleaseRefusedException>().Select(refusal => refusal.Message).ToList();
        if (reasons.Count < causes.Length)
        {
            return;
        }

        reasons.ForEach(Console.Error.WriteLine);
        Environment.Exit(1);
    }
}
