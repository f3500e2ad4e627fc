namespace AspireRedis.Coordination;

/// <summary>The verdict of a release check that a pipeline has asked for.</summary>
/// <param name="HasPassed">true if the check is complete, and would admit the release.</param>
/// <param name="Text">The verdict and its reasons, for people.</param>
internal sealed record ReleasePreview(bool HasPassed, string Text)
{
    public static ReleasePreview Of(string subject, ReleaseVerdict verdict)
    {
        if (verdict.IsRefusal)
        {
            return Create(hasPassed: false, $"{subject} would be refused.", verdict);
        }

        return verdict.Skips.TrueForAll(skip => skip.IsExpected)
            ? Create(hasPassed: true, $"{subject} would be admitted.", verdict)
            : Create(hasPassed: false, $"{subject} could not be checked completely.", verdict);
    }

    public static ReleasePreview OfStandby(string subject)
        => new(HasPassed: true, $"{subject} would be admitted, because a standby region is not checked. Also ask the active region.");

    public static ReleasePreview OfFailure(string subject, Exception failure)
        => new(HasPassed: false, $"{subject} could not be checked. {failure.Message}");

    /// <summary>Prints the verdict, and ends the process, so that no other hosted service starts.</summary>
    public static void PrintAndExit(ReleasePreview preview)
    {
        Console.WriteLine(preview.Text);
        Environment.Exit(preview.HasPassed ? 0 : 1);
    }

    /// <summary>Combines the verdicts about several deployments.</summary>
    public static ReleasePreview Combine(List<ReleasePreview> previews)
        => new(previews.TrueForAll(preview => preview.HasPassed), string.Join('\n', previews.Select(preview => preview.Text)));

    private static ReleasePreview Create(bool hasPassed, string heading, ReleaseVerdict verdict)
    {
        var skips = verdict.Skips.Select(skip => $"Skipped {skip.Subject}: {skip.Reason}");
        return new ReleasePreview(hasPassed, string.Join("\n- ", [heading, .. verdict.Problems, .. skips]));
    }
}
